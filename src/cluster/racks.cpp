#include "cluster/racks.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace claudefs::cluster {
namespace {

std::size_t count_beside(NodeId node, const std::vector<NodeId>& nodes, const Racks& racks) {
  const auto rack = racks.find(node);
  return static_cast<std::size_t>(std::ranges::count_if(nodes, [&](NodeId other) {
    if (rack == racks.end() || other == node) return other == node;
    const auto its = racks.find(other);
    return its != racks.end() && its->second == rack->second;
  }));
}

}  // namespace

std::size_t most_in_a_rack(const std::vector<NodeId>& nodes, const Racks& racks) {
  std::size_t most = nodes.empty() ? 0 : 1;
  std::map<std::string_view, std::size_t> counts;
  for (const NodeId node : nodes)
    if (const auto rack = racks.find(node); rack != racks.end())
      most = std::max(most, ++counts[rack->second]);
  return most;
}

std::vector<NodeId> spread_over_racks(const std::vector<NodeId>& order, std::size_t count,
                                      const Racks& racks) {
  CFS_CHECK(count <= order.size());
  for (std::size_t most = CFS_MUTANT(cluster_racks_ignored) ? count : 1;; ++most) {
    std::vector<NodeId> out;
    for (const NodeId node : order)
      if (out.size() < count && count_beside(node, out, racks) < most) out.push_back(node);
    if (out.size() == count) return out;
  }
}

}  // namespace claudefs::cluster
