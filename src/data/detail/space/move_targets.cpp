#include "data/detail/space/move_targets.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::data {

// True if more shards of the segment would share a rack with `to` in place of holder `i`.
static bool crowds_a_rack(const std::vector<NodeId>& holders, std::size_t i, NodeId to,
                          const cluster::Racks& racks) {
  if (racks.empty() || CFS_MUTANT(data_balance_crowds_racks)) return false;
  std::vector<NodeId> nodes = holders;
  nodes[i] = to;
  return cluster::most_in_a_rack(nodes, racks) > cluster::most_in_a_rack(holders, racks);
}

std::optional<NodeId> MoveTargets::choose(const std::vector<NodeId>& holders, std::size_t i,
                                          const BalancePlan& plan) const {
  const auto give = plan.give.find(holders[i]);
  if (give == plan.give.end() || give->second == 0) return std::nullopt;
  std::vector<NodeId> takers;
  for (const auto& [node, left] : plan.take) {
    const bool holds =
        std::ranges::find(holders, node) != holders.end() && !CFS_MUTANT(data_balance_doubles_up);
    if (!holds && left != 0 && !crowds_a_rack(holders, i, node, racks)) takers.push_back(node);
  }
  if (takers.empty()) return std::nullopt;
  if (copysets.empty()) return std::ranges::max(takers, {}, [&](NodeId node) { return plan.take.at(node); });
  std::set<NodeId> kept(holders.begin(), holders.end());
  kept.erase(holders[i]);
  for (const NodeId node : takers) {
    std::set<NodeId> result = kept;
    result.insert(node);
    if (copysets.contains(result)) return node;
  }
  if (!may_add_copysets) return std::nullopt;
  // All leaders make the same choice for these holders, and so add one copyset between them.
  SegmentId key{};
  for (const NodeId node : kept) key.value = key.value * 65'537 + node.value;
  return rank_nodes(key, std::move(takers)).front();
}

bool MoveTargets::can_move(const std::vector<NodeId>& holders, const BalancePlan& plan) const {
  for (std::size_t i = 0; i < holders.size(); ++i)
    if (choose(holders, i, plan)) return true;
  return false;
}

}  // namespace claudefs::data
