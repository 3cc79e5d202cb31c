// Keeps the leases of the session alive, and tells new leaders of them.
#pragma once

#include <set>

#include "client/detail/files/lock_waiters.h"
#include "client/detail/files/open_files.h"
#include "client/detail/leases/lease_cache.h"
#include "client/detail/recovery/inherited_leases.h"
#include "client/detail/session/keep_alive_routes.h"
#include "client/detail/session/session.h"

namespace claudefs::client {

class LeaseSession {
 public:
  LeaseSession(Common common, net::Client* rpc, net::MethodTable* pushes, ClusterSession& session,
               LeaseCache& leases, LeaseClock& clock, ShardLeaders& leaders, const OpenFiles& files,
               InheritedLeases& inherited, LockWaiters& lock_waiters);
  bool has_connection() const { return rpc_ != nullptr; }
  Task<void> keep_alive();    // runs until the file system stops
  Task<void> first_answer();  // to a keep-alive; the servers' time is known from then on
  // Tells the shards that the session is over.
  Task<void> leave(SessionId session, std::vector<ShardId> shards);
  Task<void> leave(SessionId session) { return leave(session, leaders_.attached()); }
  void session_ended();

 private:
  void send_keep_alives();
  Task<void> keep_alive_at(NodeId node, std::string address);
  Task<void> reclaim(ShardId shard, Term term, runtime::Instant sent, bool is_awaited);
  runtime::Duration trusted() const;

  Common common_;
  net::Client* rpc_;
  ClusterSession& session_;
  LeaseCache& leases_;
  LeaseClock& clock_;
  ShardLeaders& leaders_;
  const OpenFiles& files_;
  InheritedLeases& inherited_;
  LockWaiters& lock_waiters_;
  std::vector<meta::KeepAlive::Release> giving_back_;  // leases given back, their leaders are being told now
  KeepAliveRoutes routes_;
  std::set<NodeId> asking_;
};

}  // namespace claudefs::client
