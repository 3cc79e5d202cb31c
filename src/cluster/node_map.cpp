#include "cluster/node_map.h"

#include <algorithm>

#include "cluster/enrolment.h"

namespace claudefs::cluster {

const NodeEntry* NodeMap::find(NodeId id) const {
  const auto at = std::ranges::find(nodes, id, &NodeEntry::id);
  return at == nodes.end() ? nullptr : &*at;
}

std::vector<NodeId> NodeMap::ids() const {
  std::vector<NodeId> out;
  for (const NodeEntry& node : nodes) out.push_back(node.id);
  return out;
}
Racks NodeMap::racks() const {
  Racks out;
  for (const NodeEntry& node : nodes)
    if (!node.rack.empty()) out[node.id] = node.rack;
  return out;
}
std::vector<NodeId> NodeMap::founders() const {
  std::vector<NodeId> out = former_founders;
  for (const NodeEntry& node : nodes)
    if (node.founder) out.push_back(node.id);
  std::ranges::sort(out);
  return out;
}

bool NodeMap::is_revoked(u64 client) const {
  // Another cluster with the same secret has issued it: one that was restored from this one's backup.
  const u64 last_own = (unknown_clients.empty() ? 0 : unknown_clients.back().last) + kClientIdsPerRestore;
  if (client > last_own && client < kClientIdLimit) return true;
  return std::ranges::find(revoked, client, &Revoked::client) != revoked.end() ||
         std::ranges::any_of(unknown_clients,
                             [&](ClientRange ids) { return ids.first <= client && client <= ids.last; });
}

void NodeMap::restore_settings(const NodeMap& backup) {
  tls_only = tls_only || backup.tls_only;
  min_client_level = backup.min_client_level;
  paused_client_level = backup.paused_client_level;
  strips_bypass_tls = backup.strips_bypass_tls;
  revoked = backup.revoked;
  unknown_clients = backup.unknown_clients;
  metadata_replicas = std::max(metadata_replicas, backup.metadata_replicas);
}

std::vector<NodeId> NodeMap::maintained(runtime::WallTime now) const {
  std::vector<NodeId> out;
  for (const Maintenance& each : maintenance)
    if (static_cast<i64>(each.until) * 1'000'000'000 > now.ns) out.push_back(each.node);
  return out;
}

bool NodeMap::drains(NodeId id) const { return std::ranges::find(draining, id) != draining.end(); }

void NodeMap::take_off(NodeId id) {
  const auto at = std::ranges::find(nodes, id, &NodeEntry::id);
  if (at == nodes.end()) return;
  if (at->founder) former_founders.push_back(id);
  last = std::max(last, id);
  nodes.erase(at);
  std::erase(draining, id);
  std::erase_if(maintenance, [id](const Maintenance& each) { return each.node == id; });
  std::erase(leaving, id);
}

NodeMap founding_nodes(const ClusterSpec& spec) {
  NodeMap out;
  for (const NodeSpec& node : spec.nodes) out.nodes.push_back({node.id, node.address, node.rack, true, true});
  return out;
}

}  // namespace claudefs::cluster
