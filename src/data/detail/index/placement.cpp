#include "data/detail/index/placement.h"
#include "base/mutant.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "base/check.h"

namespace claudefs::data {
namespace {

// A 64-bit finaliser (splitmix64): every bit of the input moves every bit of the weight.
u64 weight(SegmentId segment, NodeId node) {
  u64 x = segment.value * 0x9e3779b97f4a7c15u + node.value;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
  x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
  return x ^ (x >> 31);
}

std::vector<double> sizes_of(const std::vector<NodeId>& nodes, const std::map<NodeId, u64>& sizes) {
  std::vector<double> out;
  for (const NodeId node : nodes) {
    const auto size = sizes.find(node);
    if (size == sizes.end() || size->second == 0) return std::vector<double>(nodes.size(), 1.0);
    out.push_back(static_cast<double>(size->second));
  }
  return out;
}

// With so few nodes beyond a stripe's width, nearly every set of failed nodes hits some stripe anyway. Free
// choice then follows the nodes' sizes more exactly.
bool uses_copysets(std::size_t nodes, std::size_t width) { return nodes > width + 2; }

// A ring with tokens for each node in proportion to its size. A copyset is a run of consecutive nodes on it,
// so there are as many copysets as tokens: docs/decisions/0022-copysets.md.
class CopysetRing {
 public:
  CopysetRing(const std::vector<NodeId>& nodes, const std::map<NodeId, u64>& sizes) {
    constexpr double kTokensPerNode = 4;  // of the mean size
    const std::vector<double> size = sizes_of(nodes, sizes);
    const double mean = std::accumulate(size.begin(), size.end(), 0.0) / static_cast<double>(size.size());
    for (std::size_t i = 0; i < nodes.size(); ++i)
      for (long n = std::max(1L, std::lround(kTokensPerNode * size[i] / mean)); n > 0; --n)
        tokens_.emplace_back(weight(SegmentId{static_cast<u64>(n)}, nodes[i]), nodes[i]);
    std::ranges::sort(tokens_);
  }
  std::size_t size() const { return tokens_.size(); }
  std::size_t start_of(SegmentId segment) const {
    const auto draw = [&](const Token& token) { return weight(SegmentId{segment.value ^ token.first}, {}); };
    return static_cast<std::size_t>(std::ranges::min_element(tokens_, {}, draw) - tokens_.begin());
  }
  // The first `count` different nodes from a token on.
  std::vector<NodeId> nodes_from(std::size_t start, std::size_t count) const {
    std::vector<NodeId> out;
    for (std::size_t i = 0; i < tokens_.size() && out.size() < count; ++i) {
      const NodeId node = tokens_[(start + i) % tokens_.size()].second;
      if (std::ranges::find(out, node) == out.end()) out.push_back(node);
    }
    return out;
  }

 private:
  using Token = std::pair<u64, NodeId>;
  std::vector<Token> tokens_;
};

}  // namespace

Layout policy_layout(std::size_t nodes) {
  if (nodes <= 1) return {1, 0};
  if (nodes == 2) return {1, 1};
  return nodes < 6 ? Layout{2, 1} : Layout{4, 2};
}

std::optional<Layout> widest_layout(std::size_t living, std::size_t total) {
  if (living == 0 || (living == 1 && total > 1)) return std::nullopt;
  return policy_layout(living);
}

// Each node draws u from (0, 1) by hash, and the least -ln(u) / size wins. So a node wins with a probability
// in proportion to its size.
std::vector<NodeId> rank_nodes(SegmentId key, std::vector<NodeId> candidates,
                               const std::map<NodeId, u64>& sizes) {
  const std::vector<double> size = sizes_of(candidates, sizes);
  std::vector<std::pair<double, NodeId>> order;
  for (std::size_t i = 0; i < candidates.size(); ++i) {
    const double u =
        (static_cast<double>(weight(key, candidates[i]) >> 11) + 0.5) / 9007199254740992.0;  // 2^53
    order.emplace_back(-std::log(u) / size[i], candidates[i]);
  }
  std::ranges::sort(order);
  std::ranges::transform(order, candidates.begin(), [](const auto& one) { return one.second; });
  return candidates;
}

std::vector<NodeId> choose_replacements(SegmentId segment, const std::vector<NodeId>& kept,
                                        const std::vector<NodeId>& candidates, std::size_t count,
                                        const std::map<NodeId, u64>& sizes, const cluster::Racks& racks) {
  if (count == 0) return {};
  const auto is_kept = [&](NodeId node) { return std::ranges::find(kept, node) != kept.end(); };
  const std::size_t width = kept.size() + count;
  std::vector<NodeId> order;
  if (uses_copysets(candidates.size(), width)) {
    // The copyset that has most of the survivors is usually the segment's own, without the failed node.
    const CopysetRing ring(candidates, sizes);
    const auto overlap = [&](std::size_t at) {
      return std::ranges::count_if(ring.nodes_from(at, width), is_kept);
    };
    std::size_t best = 0;
    for (std::size_t at = 1; at < ring.size(); ++at)
      if (overlap(at) > overlap(best)) best = at;
    order = ring.nodes_from(best, candidates.size());
  } else {
    order = rank_nodes(segment, candidates, sizes);
  }
  std::erase_if(order, is_kept);
  std::vector<NodeId> holders = kept;
  const auto crowding = [&](NodeId node) {
    const auto rack = racks.find(node);
    return rack == racks.end() ? 0 : std::ranges::count_if(holders, [&](NodeId holder) {
      const auto other = racks.find(holder);
      return other != racks.end() && other->second == rack->second;
    });
  };
  while (holders.size() < width && !order.empty()) {
    const auto next = std::ranges::min_element(order, {}, crowding);
    holders.push_back(*next);
    order.erase(next);
  }
  std::erase_if(holders, is_kept);
  return holders;
}

Copysets all_copysets(const std::vector<NodeId>& candidates, std::size_t count,
                      const std::map<NodeId, u64>& sizes, const cluster::Racks& racks) {
  Copysets out;
  if (!uses_copysets(candidates.size(), count)) return out;
  const CopysetRing ring(candidates, sizes);
  for (std::size_t start = 0; start < ring.size(); ++start) {
    const std::vector<NodeId> nodes = cluster::spread_over_racks(
        ring.nodes_from(start, racks.empty() ? count : candidates.size()), count, racks);
    out.emplace(nodes.begin(), nodes.end());
  }
  return out;
}

std::vector<NodeId> choose_nodes(SegmentId segment, std::vector<NodeId> candidates, std::size_t count,
                                 const std::map<NodeId, u64>& sizes, const cluster::Racks& racks) {
  CFS_CHECK(count <= candidates.size());
  if (uses_copysets(candidates.size(), count)) {
    const CopysetRing ring(candidates, sizes);
    candidates = ring.nodes_from(ring.start_of(segment), racks.empty() ? count : candidates.size());
  } else {
    candidates = rank_nodes(segment, std::move(candidates), sizes);
  }
  candidates = cluster::spread_over_racks(candidates, count, racks);
  if (CFS_MUTANT(data_shards_on_one_node)) std::ranges::fill(candidates, candidates.front());
  return candidates;
}

}  // namespace claudefs::data
