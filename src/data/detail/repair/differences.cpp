#include "data/detail/repair/differences.h"

#include "base/probe.h"
#include "data/detail/index/strip_sums.h"
#include "data/messages.h"

namespace claudefs::data {
namespace {

using runtime::Task;
using NodesByRange = std::map<SegmentId, std::set<NodeId>>;

constexpr runtime::Duration kSumsTimeout = std::chrono::seconds(10);

void append_range(std::vector<store::SegmentIds>& ranges, store::SegmentIds next) {
  if (!ranges.empty() && ranges.back().last.value + 1 == next.first.value)
    ranges.back().last = next.last;
  else
    ranges.push_back(next);
}

struct Comparison {
  Background* background;
  ShardId shard;
  std::set<NodeId> silent = {}, without_sums = {};

  // A change between the two readings can only add a difference.
  Task<NodesByRange> compare(store::SegmentIds within, store::RangeBits bits, std::set<NodeId> nodes) {
    std::erase_if(nodes,
                  [this](NodeId node) { return silent.contains(node) || without_sums.contains(node); });
    std::vector<Nodes::Answer<SumStrips>> calls;
    for (const NodeId node : nodes)
      calls.push_back(
          background->nodes.call(node, SumStrips{within, bits == store::RangeBits::narrow}, kSumsTimeout));
    auto replies = co_await runtime::join_all(background->env.executor(), std::move(calls));
    meta::ShardMachine::Reads reads = [within, bits](const meta::ReadContext& rows) {
      (void)has_strip_sums(rows);
      (void)load_strip_sums(rows, within, bits);
    };
    co_await background->warm(shard, std::move(reads));
    NodesByRange out;
    const meta::ReadContext* const state = background->state(shard);
    if (state == nullptr || background->stopping || !has_strip_sums(*state)) {
      silent.merge(nodes);
      co_return out;
    }
    std::map<NodeId, store::RangeSums> table = load_strip_sums(*state, within, bits);
    auto reply = replies.begin();
    for (const NodeId node : nodes) {
      auto& answer = *reply++;
      if (!answer) {
        (answer.error().code == Errc::unsupported ? without_sums : silent).insert(node);
        continue;
      }
      for (const auto& [first, sum] : table[node]) answer->message.sums[first].add(sum, -1);
      for (const auto& [first, sum] : answer->message.sums)
        if (sum != store::StripSum()) out[first].insert(node);
    }
    co_return out;
  }
};

}  // namespace

Task<Differences> find_differences(Background* background, ShardId shard, std::set<NodeId> nodes) {
  using enum store::RangeBits;
  meta::ShardMachine::Reads head = [](const meta::ReadContext& rows) { (void)has_strip_sums(rows); };
  co_await background->warm(shard, std::move(head));
  Comparison comparison{background, shard};
  NodesByRange differing;
  if (const meta::ReadContext* state = background->state(shard); state != nullptr && has_strip_sums(*state))
    differing = co_await comparison.compare(segments_of(shard), wide, std::move(nodes));
  else
    comparison.without_sums = std::move(nodes);
  Differences out;
  for (const auto& [wide_first, holders] : differing) {
    const NodesByRange parts =
        co_await comparison.compare(store::range_around(wide_first, wide), narrow, holders);
    for (const auto& [first, which] : parts) {
      CFS_PROBE(data_sums_differ, "a node's sum of strips differs from that of the segment table");
      const store::SegmentIds part = store::range_around(first, narrow);
      append_range(out.ranges, part);
      for (const NodeId node : which) append_range(out.of_node[node], part);
    }
  }
  out.without_sums = std::move(comparison.without_sums);
  out.silent = std::move(comparison.silent);
  co_return out;
}

}  // namespace claudefs::data
