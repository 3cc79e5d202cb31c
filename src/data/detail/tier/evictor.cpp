#include "data/detail/tier/evictor.h"

#include <algorithm>
#include <cmath>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/flash_rules.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kEvictRound = 1s;
constexpr runtime::Duration kUnusedRound = 1min;  // while there is room
// What was freed is in the nodes' figures after that time.
constexpr runtime::Duration kFiguresFollow = 5s;
// Pinned segments stay at the head of the queue. These pauses limit the rate at which they are read again.
constexpr runtime::Duration kPausePerSkipped = 100ms, kPausePerSkippedWhenFull = 1ms;
constexpr std::size_t kEvictionsPerRound = 4096;  // of a volume
constexpr runtime::Duration kSeenFor = 1h;        // then the object is looked at again

Task<void> Evictor::run(ShardId shard) {
  bool evicting = false;
  runtime::Instant next_look = background_.env.now();
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kEvictRound);
    if (store_.of(background_, shard) == nullptr) continue;
    const double part = part_to_free();
    evicting = part > 0 && (evicting || store_.is_room_short(background_));
    // Volumes may ask that unused content leaves flash though there is room.
    const bool looks =
        background_.env.now() >= next_look && meta::any_volume_tiers(*background_.state(shard));
    if (!evicting && !looks) continue;
    Choice choice = co_await choose(shard, evicting ? part : 0);
    const auto skipped = static_cast<i64>(choice.skipped);
    next_look = background_.env.now();
    if (choice.unused.size() < kEvictionsPerRound)
      next_look = next_look + std::max(kUnusedRound, skipped * kPausePerSkipped);
    std::ranges::move(choice.oldest, std::back_inserter(choice.unused));
    const Result<void> done = co_await evict(shard, std::move(choice.unused)).result();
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

Task<Evictor::Choice> Evictor::choose(ShardId shard, double part) {
  Choice choice;
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  if (!queues || queues->rows() == nullptr) co_return choice;
  const auto goal =
      static_cast<u64>(std::ceil(part * static_cast<double>(queues->head().totals.flash_bytes)));
  for (const auto& [volume, sums] : load_volume_sums(*queues->rows()))
    if (sums.evictions != 0) co_await choose_of(&*queues, volume, goal, &choice);
  u64 freed = 0;
  for (const StoredSegment& one : choice.unused) freed += one.record.length;
  std::ranges::sort(choice.oldest, {},
                    [](const StoredSegment& one) { return std::pair(one.record.changed, one.record.id); });
  std::size_t count = 0;
  for (; count < choice.oldest.size() && count < kEvictionsPerRound && freed < goal; ++count)
    freed += choice.oldest[count].record.length;
  choice.oldest.resize(count);
  co_return choice;
}

// Adds the volume's unused segments, and its oldest others up to `bytes`.
Task<void> Evictor::choose_of(const SegmentQueues* queues, VolumeId volume, u64 bytes, Choice* choice) {
  if (queues->state() == nullptr) co_return;
  const Hlc now = background_.wall();
  const meta::TierPolicy policy = FlashRules(*queues->state(), now).policy_of(volume);
  const bool tiered = policy.use == meta::TierUse::tiered;
  if (policy.use == meta::TierUse::off || (bytes == 0 && !tiered)) co_return;
  const Hlc unused_before = tiered ? earlier(now, std::chrono::seconds(policy.after_seconds)) : Hlc{};
  const std::string queue = queue_prefix(SegmentQueue::evict, volume.value);
  QueueWalk walk(*queues, queue, queue_key_after(queue, bytes == 0 ? unused_before : now));
  std::size_t taken = 0;
  u64 found = 0;
  // Keys have coarse times, so the walk ends only at a segment that is clearly younger than the last one
  // needed.
  std::string enough;
  while (taken < kEvictionsPerRound && co_await walk.next()) {
    FlashRules rules(*queues->state(), background_.wall());
    for (SegmentRecord& record : walk.segments) {
      if (!enough.empty() && queue_key_after(queue, record.changed) > enough &&
          record.changed > unused_before)
        co_return;
      const auto place = queues->state()->load<StoredPlace>(stored_key(record.id));
      if (record.state != SegmentState::sealed || record.live_bytes <= 0 || !place) continue;
      const bool is_unused = rules.has_to_leave_flash(record);
      if (!rules.may_leave_flash(record) || (bytes == 0 && !is_unused)) {
        ++choice->skipped;
        continue;
      }
      ++taken;
      found += record.length;
      if (found >= bytes && enough.empty()) enough = queue_key_after(queue, record.changed);
      (is_unused ? choice->unused : choice->oldest).push_back({std::move(record), *place});
    }
  }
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
      if (!CFS_MUTANT(data_evicts_unseen, "data: segments leave flash though nobody looked at their object"))
        if (!co_await confirm_object(&background_, shard, blob, std::move(inside))) continue;
      checked_.put(blob, background_.env.now(), 1);
    }
    const SegmentsReply left = co_await background_.router.call(shard, std::move(op));
    CFS_PROBE(data_segments_away, "segments are only in the object store");
    std::vector<HeldShard> shards;
    for (const SegmentRecord& record : left.records) list_shards(record, shards);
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
