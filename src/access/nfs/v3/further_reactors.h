// From three reactors, each further one answers GETATTR, LOOKUP, ACCESS and READ of its own connections. It
// runs the same procedures in a Context of its own, over proxies: docs/architecture/mount-reactors.md.
#pragma once

#include "access/nfs/detail/context.h"
#include "client/proxy.h"

namespace claudefs::access::nfs::v3 {

class FurtherReactors {
 public:
  using Hear = std::function<void(const std::string& client)>;
  // `on_main` gets what a further reactor cannot finish. `hear` learns of each call soon after.
  FurtherReactors(detail::Context& context, std::string secret, Program& on_main, Hear hear);
  FurtherReactors(const FurtherReactors&) = delete;
  ~FurtherReactors();

  FurtherProgram program() const;  // empty with fewer than three reactors
  u64 calls() const { return calls_; }
  client::ProxyStats stats() const { return hosts_.stats(); }
  runtime::Task<void> stop();  // after all calls have ended

 private:
  struct Side {
    FurtherReactors* main = nullptr;  // null: this is a Lane
  };
  class Lane;

  detail::Context& context_;
  Program& on_main_;
  const Hear hear_;
  u64 calls_ = 0;
  client::ProxyHosts hosts_;
  Side side_{this};
  runtime::PerReactor<Side> all_;
};

}  // namespace claudefs::access::nfs::v3
