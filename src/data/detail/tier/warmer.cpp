#include "data/detail/tier/warmer.h"

#include <algorithm>

#include "base/probe.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/wanted.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kWarmRound = 1s;
constexpr runtime::Duration kWantedFor = 1h;
constexpr std::size_t kAskedMost = 4096;  // of one shard; readers ask again

bool Warmer::ask(ShardId shard, const WarmSegments& op) {
  std::map<SegmentId, bool>& asked = asked_[shard];
  const meta::ReadContext* state = background_.state(shard);
  for (const SegmentId segment : op.segments) {
    const auto record = state != nullptr ? state->load<SegmentRecord>(segment_key(segment)) : std::nullopt;
    if (op.wanted && record && record->state != SegmentState::away)
      wanted_on_flash_[shard].insert(segment);
    else if (asked.size() < kAskedMost || asked.contains(segment))
      asked[segment] |= op.wanted;
  }
  return has_room(op.wanted);
}

Task<void> Warmer::run(ShardId shard) {
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kWarmRound);
    co_await keep_wanted(shard);
    for (const auto& [segment, wanted] : std::exchange(asked_[shard], {})) {
      if (background_.stopping) continue;
      if (!has_room(wanted) && !co_await evictor_.make_room_for(shard, segment)) continue;
      if (co_await warm(shard, segment) && wanted) wanted_on_flash_[shard].insert(segment);
      co_await keep_wanted(shard);
    }
  }
}

// What is only read often ends half-way between where eviction ends and where it begins, so that it does not
// drive others out. What a user wants may do so, and leaves room for new content.
bool Warmer::has_room(bool wanted) const {
  const double most = ((wanted ? 1 : store_.pace.evict_to) + store_.pace.evict_above) / 2;
  return std::ranges::all_of(background_.router.map().nodes, [most](const cluster::NodeView& node) {
    return static_cast<double>(node.stats.shard_bytes) <=
           static_cast<double>(node.stats.shard_bytes_max) * most;
  });
}

Task<bool> Warmer::warm(ShardId shard, SegmentId segment) {
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) co_return false;
  std::optional<SegmentRecord> record = state->load<SegmentRecord>(segment_key(segment));
  if (!record || record->state != SegmentState::away) co_return false;
  const Redundancy wanted = wanted_in(load_wants(state, {*record}), segment);
  const Nodes& nodes = background_.nodes;
  const std::vector<NodeId> candidates = nodes.writable();
  const std::optional<Layout> layout = widest_layout(wanted, candidates.size(), nodes.total());
  if (!layout) co_return false;
  std::vector<NodeId> chosen =
      choose_nodes(segment, candidates, shards_of(*layout), nodes.sizes(), nodes.racks());
  const Rebuilder::Outcome outcome =
      co_await rebuilder_.lay_out(std::move(*record), 0, *layout, std::move(chosen));
  if (outcome != Rebuilder::Outcome::done) co_return false;
  CFS_PROBE(data_segment_warmed, "a segment comes back to flash that is read often or wanted");
  co_return true;
}

// Else wanted segments would be among the first to leave: their content is old.
Task<void> Warmer::keep_wanted(ShardId shard) {
  const std::set<SegmentId> segments = std::exchange(wanted_on_flash_[shard], {});
  if (segments.empty()) co_return;
  KeepSegments op;
  op.until = later(background_.wall(), kWantedFor);
  op.segments.assign(segments.begin(), segments.end());
  (void)co_await background_.router.call(shard, std::move(op)).result();
}

}  // namespace claudefs::data
