// The port mapper, versions 2 to 4 (RFC 1833): tells clients the ports of the other programs.
#pragma once

#include "access/nfs/rpc.h"
#include "runtime/env.h"

namespace claudefs::access::nfs::detail {

class PortProgram final : public Program {
 public:
  // All programs answer at one port.
  PortProgram(std::vector<const Program*> programs, u32 port, u32 version = 2)
      : programs_(std::move(programs)), port_(port), version_(version) {}
  u32 number() const override { return 100000; }
  u32 version() const override { return version_; }
  runtime::Task<Answer> answer(Call call) override;

 private:
  bool serves(u32 program, std::optional<u32> version) const;
  Answer answer_rpcbind(const Call& call) const;

  std::vector<const Program*> programs_;
  u32 port_, version_;
};

// Registers the programs with the system's rpcbind, over its local socket. Errors: those of ask(); exists.
runtime::Task<Result<void>> register_programs(runtime::Stream* rpcbind, std::vector<const Program*> programs,
                                              u16 port, bool ipv6);

}  // namespace claudefs::access::nfs::detail
