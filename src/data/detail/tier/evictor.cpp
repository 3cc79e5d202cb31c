#include "data/detail/tier/evictor.h"

#include <algorithm>
#include <cmath>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/flash_rules.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kEvictRound = 1s;
constexpr runtime::Duration kUnusedRound = 1min;  // while there is room
// Pinned segments stay at the head of the queue. These pauses limit the rate at which they are read again.
constexpr runtime::Duration kPausePerSkipped = 100ms, kPausePerSkippedWhenFull = 1ms;
constexpr std::size_t kEvictionsPerRound = 4096;      // of a volume
constexpr runtime::Duration kSeenFor = 1h;            // then the object is looked at again
constexpr runtime::Duration kOrderValidPerRow = 1ms;  // limits the rate at which sweeps read rows again
constexpr u64 kSweepForPromotions = 256_MiB;

static_assert(FlashModel::kEvictAbove == TierPace().evict_above &&
              FlashModel::kEvictTo == TierPace().evict_to);

static std::optional<StoredPlace> place_if_evictable(const meta::ReadContext& state, FlashRules& rules,
                                                     const SegmentRecord& record) {
  if (record.state != SegmentState::sealed || record.live_bytes <= 0 || !rules.may_leave_flash(record))
    return std::nullopt;
  return state.load<StoredPlace>(stored_key(record.id));
}

// True if segments may have to leave flash although there is room.
static bool evicts_unused(const meta::ReadContext& state) {
  bool rewritten = false;
  const std::string queue = queue_prefix(SegmentQueue::evict_soon);
  state.scan(queue, queue, [&](std::string_view, std::string_view) { return !(rewritten = true); });
  return rewritten || meta::any_volume_tiers(state);
}

Task<void> Evictor::run(ShardId shard) {
  reads(shard).restart_trace(background_.env.now());
  bool evicting = false;
  runtime::Instant next_look = background_.env.now();
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kEvictRound);
    if (store_.of(background_, shard) == nullptr) continue;
    if (background_.env.now() >= next_look) co_await background_.warm(shard, meta::reads_by(evicts_unused));
    const double part = part_to_free();
    evicting = part > 0 && (evicting || store_.is_room_short(background_));
    const bool looks = background_.env.now() >= next_look && evicts_unused(*background_.state(shard));
    if (!evicting && !looks) continue;
    co_await background_.warm(shard, read_volume_rows);
    const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
    if (!queues || queues->rows() == nullptr) continue;
    Victims unused;
    std::size_t in_use = 0;
    co_await choose_unused(&*queues, &unused, &in_use);
    auto skipped = static_cast<i64>(in_use);
    next_look = background_.env.now();
    if (unused.size() < kEvictionsPerRound)
      next_look = next_look + std::max(kUnusedRound, skipped * kPausePerSkipped);
    u64 goal =
        evicting ? static_cast<u64>(std::ceil(part * static_cast<double>(queues->head().totals.flash_bytes)))
                 : 0;
    for (const StoredSegment& one : unused) goal -= std::min<u64>(goal, one.record.length);
    Result<void> done = co_await evict(shard, std::move(unused)).result();
    if (done && goal != 0) {
      co_await update_order(shard, goal);
      skipped += static_cast<i64>(std::exchange(shards_[shard].pinned, 0));
      done = co_await evict(shard, take_coldest(shard, goal)).result();
    }
    if (!done) next_look = std::max(next_look, background_.env.now() + kUnusedRound);
    if (!done)
      log::warn("tier", "segments cannot leave flash now; it will be tried again",
                {log::kv("shard", shard), log::kv("error", done.error().to_string())});
    if (evicting)
      co_await background_.env.executor().sleep(std::max(kFiguresFollow, skipped * kPausePerSkippedWhenFull));
  }
}

// The part of what lies on flash that has to go, so that the fullest node comes down to the aim. All leaders
// free the same part of their segments.
double Evictor::part_to_free() const {
  double part = 0;
  for (const cluster::NodeView& node : background_.router.map().nodes) {
    const auto used = static_cast<double>(node.stats.shard_bytes);
    const auto aim = static_cast<double>(node.stats.shard_bytes_max) *
                     std::min(store_.pace.evict_to, store_.pace.evict_above);
    if (node.stats.shard_bytes_max != 0 && used > aim) part = std::max(part, (used - aim) / used);
  }
  return part;
}

// Segments that leave even if there is room: those whose content was evicted before it moved, and those that
// their volume's policy evicts.
Task<void> Evictor::choose_unused(const SegmentQueues* queues, Victims* out, std::size_t* skipped) {
  QueueWalk rewritten(*queues, queue_prefix(SegmentQueue::evict_soon));
  while (out->size() < kEvictionsPerRound) {
    if (!co_await rewritten.next()) break;
    FlashRules rules(*queues->state(), background_.wall());
    for (SegmentRecord& record : rewritten.segments)
      if (const auto place = place_if_evictable(*queues->state(), rules, record))
        out->push_back({std::move(record), *place});
  }
  if (queues->rows() == nullptr) co_return;
  for (const auto& [volume, sums] : load_volume_sums(*queues->rows())) {
    if (queues->state() == nullptr) co_return;
    const meta::TierPolicy policy = FlashRules(*queues->state(), background_.wall()).policy_of(volume);
    if (sums.evictions == 0 || policy.use != meta::TierUse::tiered) continue;
    const std::string queue = queue_prefix(SegmentQueue::evict, volume.value);
    QueueWalk walk(
        *queues, queue,
        queue_key_after(queue, earlier(background_.wall(), std::chrono::seconds(policy.after_seconds))));
    const std::size_t enough = out->size() + kEvictionsPerRound;
    while (out->size() < enough) {
      if (!co_await walk.next()) break;
      FlashRules rules(*queues->state(), background_.wall());
      for (SegmentRecord& record : walk.segments) {
        const auto place = place_if_evictable(*queues->state(), rules, record);
        if (place && rules.has_to_leave_flash(record))
          out->push_back({std::move(record), *place});
        else
          ++*skipped;
      }
    }
  }
}

Task<void> Evictor::update_order(ShardId shard, u64 bytes) {
  OfShard& own = shards_[shard];
  if (background_.env.now() < own.order_expires &&
      (own.order.front(own.reads.frequencies) || !own.may_have_more))
    co_return;
  co_await background_.warm(shard, read_volume_rows);
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  if (!queues || queues->rows() == nullptr) co_return;
  Sweep sweep{bytes};
  for (const auto& [volume, sums] : load_volume_sums(*queues->rows()))
    if (sums.evictions != 0) co_await sweep_volume(&*queues, volume, sums.evictions, &sweep);
  sweep.order.finish(sweep.saw_all);
  own.order = std::move(sweep.order);
  own.order_expires = background_.env.now() + kEvictRound + static_cast<i64>(sweep.rows) * kOrderValidPerRow;
  own.may_have_more = own.order.front(own.reads.frequencies).has_value();
  own.pinned = sweep.pinned;
}

// Goes from the oldest segment on until it has enough cold ones. Hot segments stay at the head of the queue,
// so a sweep that passes many of them collects for later rounds too.
Task<void> Evictor::sweep_volume(const SegmentQueues* queues, VolumeId volume, u64 length, Sweep* sweep) {
  if (queues->state() == nullptr ||
      FlashRules(*queues->state(), background_.wall()).policy_of(volume).use == meta::TierUse::off)
    co_return;
  const ReadHistory& history = reads(queues->state()->shard());
  QueueWalk walk(*queues, queue_prefix(SegmentQueue::evict, volume.value));
  u64 position = 0, hot = 0, cold = 0, cold_bytes = 0;
  while (co_await walk.next()) {
    FlashRules rules(*queues->state(), background_.wall());
    sweep->rows += walk.segments.size();
    for (const SegmentRecord& record : walk.segments) {
      const u32 score = history.window.contains(position++, length)
                            ? kWindowScore
                            : flash_score(history.frequencies, record.id);
      if (!rules.may_leave_flash(record)) {
        ++sweep->pinned;
        continue;
      }
      sweep->order.add({score, record.changed.value, record.id});
      ++(score == kColdScore ? cold : hot);
      if (score == kColdScore) cold_bytes += record.length;
    }
    if ((cold_bytes >= sweep->bytes || cold >= kEvictionsPerRound) && cold >= hot / 4) {
      sweep->saw_all = false;
      co_return;
    }
  }
}

Evictor::Victims Evictor::take_coldest(ShardId shard, u64 bytes, std::optional<u32> for_score) {
  Victims victims;
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) return victims;
  OfShard& own = shards_[shard];
  FlashRules rules(*state, background_.wall());
  for (u64 freed = 0; freed < bytes && victims.size() < kEvictionsPerRound;) {
    const auto next = own.order.front(own.reads.frequencies);
    if (!next || (for_score && !displaces(*for_score, next->score))) break;
    own.order.pop();
    auto record = state->load<SegmentRecord>(segment_key(next->segment));
    const auto place = record ? place_if_evictable(*state, rules, *record) : std::nullopt;
    if (!place) continue;
    freed += record->length;
    victims.push_back({std::move(*record), *place});
  }
  return victims;
}

Task<bool> Evictor::make_room_for(ShardId shard, SegmentId segment) {
  const u32 score = flash_score(reads(shard).frequencies, segment);
  if (!displaces(score, kColdScore) || store_.of(background_, shard) == nullptr ||
      store_.is_room_short(background_))
    co_return false;
  const auto record = background_.state(shard)->load<SegmentRecord>(segment_key(segment));
  if (!record || record->state != SegmentState::away) co_return false;
  co_await update_order(shard, kSweepForPromotions);
  // Half, because segments differ in size, and else two would often leave for one.
  Victims victims = take_coldest(shard, record->length / 2 + 1, score);
  if (victims.empty()) co_return false;
  co_return co_await evict(shard, std::move(victims));
}

Task<Result<void>> Evictor::evict(ShardId shard, std::vector<StoredSegment> chosen) {
  std::map<BlobId, std::vector<StoredSegment>> by_blob;
  for (StoredSegment& one : chosen) by_blob[one.place.blob].push_back(std::move(one));
  for (auto& [blob, inside] : by_blob) {
    const std::shared_ptr<objects::ObjectStore> objects = store_.now();
    if (objects == nullptr) co_return Result<void>();  // it was just turned off
    co_await confirm_store_owner(&background_.router);
    forget_other_store(objects);
    EvictSegments op;
    for (const StoredSegment& one : inside) op.segments.push_back(one.record.id);
    const runtime::Instant* seen = checked_.find(blob);
    if (seen == nullptr || background_.env.now() - *seen > kSeenFor) {
      if (!CFS_MUTANT(data_evicts_unseen))
        if (!co_await confirm_object(&background_, shard, blob, std::move(inside))) continue;
      checked_.put(blob, background_.env.now(), 1);
    }
    const SegmentsReply left = co_await background_.router.call(shard, std::move(op));
    CFS_PROBE(data_segments_away, "segments are only in the object store");
    std::vector<HeldShard> shards;
    for (const SegmentRecord& record : left.records) {
      list_shards(record, shards);
      reads(shard).frequencies.age();
      reads(shard).window.note_eviction(record.id);
    }
    co_await remove_shards(background_.env, background_.nodes, std::move(shards));
  }
  co_return Result<void>();
}

// The operator may have moved the objects, and not all of them.
void Evictor::forget_other_store(const std::shared_ptr<objects::ObjectStore>& store) {
  if (checked_in_.lock() == store) return;
  checked_.clear();
  checked_in_ = store;
}

}  // namespace claudefs::data
