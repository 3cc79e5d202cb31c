#include "data/detail/tier/warmer.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/background/segment_reads.h"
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
      if (co_await promote(shard, segment, wanted) && wanted) wanted_on_flash_[shard].insert(segment);
      co_await keep_wanted(shard);
    }
  }
}

// What is only read often ends half-way between where eviction ends and where it begins, so that it does not
// drive others out. What a user wants may do so, and leaves room for new content.
double Warmer::fill_limit(bool wanted) const {
  return ((wanted ? 1 : store_.pace.evict_to) + store_.pace.evict_above) / 2;
}

// Assumes that all nodes promote as much as this one, so that each receives `unreported` bytes.
bool Warmer::is_below(double limit, u64 unreported) const {
  return std::ranges::all_of(background_.router.map().nodes, [&](const cluster::NodeView& node) {
    return node.stats.shard_bytes_max == 0 || static_cast<double>(node.stats.shard_bytes + unreported) <=
                                                  static_cast<double>(node.stats.shard_bytes_max) * limit;
  });
}

// A burst that trusted old figures would start an eviction, which may take hotter segments than it brought.
bool Warmer::must_wait_for_figures(bool wanted) {
  for (; !recent_.empty() && background_.env.now() - recent_.front().first >= kFiguresFollow;
       recent_.pop_front())
    unreported_bytes_ -= recent_.front().second;
  const double limit = has_room(wanted) ? fill_limit(wanted) : store_.pace.evict_above;
  return is_below(limit) && !is_below(limit, unreported_bytes_) && !CFS_MUTANT(data_promotes_on_old_figures);
}

std::optional<Warmer::Promotion> Warmer::plan(ShardId shard, SegmentId segment) const {
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) return std::nullopt;
  std::optional<SegmentRecord> record = state->load<SegmentRecord>(segment_key(segment));
  if (!record || record->state != SegmentState::away) return std::nullopt;
  const Redundancy wanted = wanted_in(load_wants(state, {*record}), segment);
  const Nodes& nodes = background_.nodes;
  std::optional<Stripe> stripe = nodes.layouts().place(segment, wanted, record->length, nodes.writable());
  if (!stripe) return std::nullopt;
  return Promotion{std::move(*record), stripe->layout, std::move(stripe->nodes)};
}

Task<bool> Warmer::promote(ShardId shard, SegmentId segment, bool wanted) {
  co_await background_.warm(shard, meta::reads_by(read_segment_rows, segment));
  const std::optional<Promotion> planned = plan(shard, segment);
  if (!planned) co_return false;
  while (must_wait_for_figures(wanted)) {
    co_await runtime::sleep_until_round(background_.env.executor(), kWarmRound);
    if (background_.stopping) co_return false;
  }
  struct Reservation {  // the frame is destroyed when the node stops leading
    u64& total;
    u64 bytes;
    ~Reservation() { total -= bytes; }
  };
  Reservation own{unreported_bytes_,
                  u64{planned->record.length} * shards_of(planned->layout) / planned->layout.data_shards};
  unreported_bytes_ += own.bytes;
  if (!has_room(wanted) && !co_await evictor_.make_room_for(shard, segment)) co_return false;
  if (!co_await warm(shard, segment)) co_return false;
  recent_.emplace_back(background_.env.now(), std::exchange(own.bytes, 0));
  co_return true;
}

Task<bool> Warmer::warm(ShardId shard, SegmentId segment) {
  std::optional<Promotion> planned = plan(shard, segment);
  if (!planned) co_return false;
  const Rebuilder::Outcome outcome =
      co_await rebuilder_.lay_out(std::move(planned->record), 0, planned->layout, std::move(planned->nodes));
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
