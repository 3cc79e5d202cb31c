// Opens a client's RDMA links in the background, one for each connection that it is given, and backs off
// after failures.
#pragma once

#include <set>

#include "net/detail/connection.h"
#include "net/detail/fabric_session.h"

namespace claudefs::net::detail {

class FabricDialer {
 public:
  explicit FabricDialer(runtime::Env& env) : env_(env), scope_(env.executor()) {}
  bool suits(u64 bytes) const { return fabric_ && bytes >= transport_.min_bytes && bytes <= kMaxFabricBytes; }
  // Null: use TCP for this transfer.
  std::shared_ptr<FabricSession> session(const std::shared_ptr<Connection>& connection);
  // Tells the peer, once for each connection, which paths this process cannot use.
  void report_unused_paths(const std::shared_ptr<Connection>& connection);

 private:
  struct Path;
  runtime::Task<void> follow(std::shared_ptr<Connection> connection);
  runtime::Task<void> report_once(std::shared_ptr<Connection> connection);
  runtime::Task<void> maintain(Path* path);
  runtime::Task<Result<std::shared_ptr<FabricSession>>> dial(std::shared_ptr<Connection> connection);

  runtime::Env& env_;
  runtime::Transport& transport_ = runtime::transport_of(env_);
  runtime::Fabric* const fabric_ = runtime::fabric_of(env_);
  std::map<const Connection*, Path*> paths_;  // only looked up; follow() owns them
  std::set<const Connection*> reported_;      // only looked up
  runtime::Scope scope_;
};

}  // namespace claudefs::net::detail
