// NFS version 3 as an RPC program.
#pragma once

#include "access/nfs/detail/context.h"
#include "access/nfs/detail/replays.h"

namespace claudefs::access::nfs::v3 {

class Nfs3 final : public Program {
 public:
  explicit Nfs3(detail::Context& context) : context_(context), replays_(context.env.executor()) {}
  static constexpr u32 kNumber = 100003;
  u32 number() const override { return kNumber; }
  u32 version() const override { return 3; }
  runtime::Task<Answer> answer(Call call) override;
  // Only these procedures may run on a further reactor. There, no_procedure means that the main one must.
  static bool suits_further_reactor(const Call& call);

 private:
  detail::Context& context_;
  detail::Replays replays_;
};

}  // namespace claudefs::access::nfs::v3
