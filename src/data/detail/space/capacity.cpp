#include "data/capacity.h"

#include <algorithm>
#include <numeric>
#include <vector>

#include "data/detail/index/placement.h"
#include "data/layouts.h"

namespace claudefs::data {
namespace {

constexpr u64 kServersReserve = 64_MiB;

u64 until_full(u64 capacity, u64 used) {
  return std::max(free_for_clients(capacity, used), kFullBelow) - kFullBelow;
}

// What is in the journal will become shards.
u64 until_full(const cluster::NodeStats& stats) {
  return until_full(stats.shard_bytes_max, stats.shard_bytes + stats.journal_bytes);
}

u64 content_fitting(const std::vector<u64>& nodes, Layout layout) {
  const u64 sum = std::accumulate(nodes.begin(), nodes.end(), u64{0});
  if (nodes.size() <= 1) return sum;
  // Content must survive the loss of the largest node, so it must also fit into the others.
  return std::min<u64>(sum / shards_of(layout) * layout.data_shards, sum - std::ranges::max(nodes));
}

}  // namespace

// The last of the space is kept for servers: sealing, repair and compaction need some, and compaction gives
// space back.
u64 free_for_clients(u64 capacity, u64 used) {
  const u64 allowed = capacity - std::min(capacity / 16, kServersReserve);
  return allowed - std::min(allowed, used);
}

Capacity capacity_of(const cluster::ClusterMap& map) {
  std::vector<u64> total, free;
  for (const cluster::NodeView& node : map.nodes) {
    total.push_back(until_full(node.stats.shard_bytes_max, 0));
    free.push_back(until_full(node.stats));
  }
  const Layout layout = std::max(policy_layout(map.nodes.size()), LayoutPolicy(map).target());
  return {content_fitting(total, layout), content_fitting(free, layout)};
}

bool is_cluster_full(const cluster::ClusterMap& map) {
  const auto full = static_cast<std::size_t>(std::ranges::count_if(map.nodes, [](const auto& node) {
    return node.state == cluster::NodeState::up && node.stats.disk_fault.empty() &&
           until_full(node.stats) == 0;
  }));
  return full != 0 && !widest_layout(map.nodes.size() - full, map.nodes.size());
}

}  // namespace claudefs::data
