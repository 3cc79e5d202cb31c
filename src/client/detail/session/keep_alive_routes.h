// Chooses the nodes that get a session's keep-alives: docs/architecture/leases.md#keep-alives. No I/O.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "meta/session_routes.h"

namespace claudefs::client {

class KeepAliveRoutes {
 public:
  // The targets of one round among `nodes`, for a session that uses `shards`.
  std::set<NodeId> choose(const std::vector<NodeId>& nodes, std::set<ShardId> shards, runtime::Instant now);
  // False only if another node is known to lead the shard.
  bool may_lead(NodeId node, ShardId shard) const;

  void sent(NodeId node, runtime::Instant now);
  // Returns true if the node has stopped leading a shard.
  bool answered(NodeId node, const meta::RoutedKeepAliveReply& reply);
  void failed(NodeId node) { routes_[node].is_known = false; }
  void leader_changed(runtime::Instant now);
  void forget_all() { routes_.clear(); }

 private:
  struct Route {
    std::vector<ShardId> led;
    bool monitors_session = false;
    bool is_known = false;
    runtime::Instant overdue_at = runtime::Instant::never();
  };
  std::map<NodeId, Route> routes_;
  std::size_t next_in_turn_ = 0;
  runtime::Instant broadcast_until_{};
  bool is_broadcast_ = true;  // the last round
};

}  // namespace claudefs::client
