// From three reactors, each further one answers the calls of its own connections that only read. It runs the
// same programs in a Context of its own, over proxies: docs/architecture/proxies.md.
#pragma once

#include "access/nfs/detail/context.h"
#include "access/nfs/v4/program.h"
#include "client/proxy.h"

namespace claudefs::access::nfs::detail {

class FurtherReactors {
 public:
  using Hear = std::function<void(const std::string& client)>;
  // The programs get what a further reactor cannot finish. `hear` learns of each NFS 3 call soon after.
  FurtherReactors(Context& context, std::string secret, Program& nfs3, v4::Nfs4& nfs4, Hear hear);
  FurtherReactors(const FurtherReactors&) = delete;
  ~FurtherReactors();

  FurtherProgram program() const;  // empty with fewer than three reactors
  u64 calls() const { return calls_; }
  client::ProxyStats stats() const;  // a call that is passed on counts as one of `main_calls`
  runtime::Task<void> stop();        // after all calls have ended

 private:
  struct Side {
    FurtherReactors* main = nullptr;  // null: this is a Lane
  };
  class Lane;

  Context& context_;
  Program& nfs3_;
  Program& nfs4_;
  const Hear hear_;
  u64 calls_ = 0, passed_on_ = 0;
  client::ProxyHosts hosts_;
  Side side_{this};
  runtime::PerReactor<Side> all_;
};

}  // namespace claudefs::access::nfs::detail
