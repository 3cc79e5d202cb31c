#include "client/detail/session/keep_alive_routes.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {

// Of the other nodes. They learn the session's owner and connection after a restart, and tell their clocks.
constexpr std::size_t kNodesInTurn = 2;
constexpr runtime::Duration kReplyOverdue = std::chrono::seconds(1);
constexpr runtime::Duration kBroadcastAfterElection = std::chrono::seconds(1);

}  // namespace

std::set<NodeId> KeepAliveRoutes::choose(const std::vector<NodeId>& nodes, std::set<ShardId> shards,
                                         runtime::Instant now) {
  shards.insert(ShardId{0});  // its leader announces changes of volumes and nodes
  std::set<ShardId> found;
  std::set<NodeId> out;
  for (const NodeId node : nodes) {
    const Route& route = routes_[node];
    if (!route.is_known || route.monitors_session) out.insert(node);
    for (const ShardId shard : route.led) {
      if (!shards.contains(shard)) continue;
      out.insert(node);
      if (route.is_known && now < route.overdue_at) found.insert(shard);
    }
  }
  is_broadcast_ = found != shards || now < broadcast_until_;
  if (CFS_MUTANT(client_keeps_old_routes)) return out;
  if (is_broadcast_) return {nodes.begin(), nodes.end()};
  const std::size_t wanted = std::min(nodes.size(), out.size() + kNodesInTurn);
  while (out.size() < wanted) out.insert(nodes[next_in_turn_++ % nodes.size()]);
  if (out.size() < nodes.size())
    CFS_PROBE(client_keep_alive_skipped, "keep-alives go to only some of the nodes");
  return out;
}

bool KeepAliveRoutes::may_lead(NodeId node, ShardId shard) const {
  const auto route = routes_.find(node);
  return is_broadcast_ || route == routes_.end() || std::ranges::binary_search(route->second.led, shard);
}

void KeepAliveRoutes::sent(NodeId node, runtime::Instant now) {
  routes_[node].overdue_at = now + kReplyOverdue;
}

bool KeepAliveRoutes::answered(NodeId node, const meta::RoutedKeepAliveReply& reply) {
  Route& route = routes_[node];
  const bool lost_a_shard = !std::ranges::includes(reply.led, route.led);
  route = {.led = reply.led, .monitors_session = reply.monitors_session, .is_known = true};
  return lost_a_shard;
}

void KeepAliveRoutes::leader_changed(runtime::Instant now) {
  broadcast_until_ = now + kBroadcastAfterElection;
}

}  // namespace claudefs::client
