#include "data/detail/tier/evictor.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/tier/flash_rules.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kEvictRound = 1s;
constexpr runtime::Duration kUnusedRound = 1min;  // while there is room
// What was freed is in the nodes' figures after that time.
constexpr runtime::Duration kFiguresFollow = 5s;
constexpr runtime::Duration kSeenFor = 1h;  // then the object is looked at again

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
    next_look = background_.env.now() + kUnusedRound;
    const Result<void> done = co_await evict(shard, co_await choose(shard, evicting ? part : 0)).result();
    if (!done)
      log::warn("tier", "segments cannot leave flash now; it will be tried again",
                {log::kv("shard", shard), log::kv("error", done.error().to_string())});
    if (evicting) co_await background_.env.executor().sleep(kFiguresFollow);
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

Task<std::vector<StoredSegment>> Evictor::choose(ShardId shard, double part) {
  std::vector<StoredSegment> all, chosen;
  u64 on_flash = 0, freed = 0;
  SegmentWalk walk(background_, shard);
  while (co_await walk.next()) {
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr) co_return std::vector<StoredSegment>();
    const std::map<SegmentId, StoredPlace> stored = load_stored(*state, walk.segments);
    FlashRules rules(*state, walk.segments, background_.wall());
    for (SegmentRecord& record : walk.segments) {
      if (record.state != SegmentState::sealed || record.live_bytes <= 0) continue;
      on_flash += record.length;
      const auto place = stored.find(record.id);
      if (place == stored.end() || !rules.may_leave_flash(record)) continue;
      const bool has_to = rules.has_to_leave_flash(record);
      if (has_to) freed += record.length;
      (has_to ? chosen : all).push_back({std::move(record), place->second});
    }
  }
  std::ranges::sort(all, {},
                    [](const StoredSegment& one) { return std::pair(one.record.changed, one.record.id); });
  const auto end = std::ranges::find_if(all, [&](const StoredSegment& one) {
    if (static_cast<double>(freed) >= part * static_cast<double>(on_flash)) return true;
    freed += one.record.length;
    return false;
  });
  std::move(all.begin(), end, std::back_inserter(chosen));
  co_return chosen;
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
