#include "data/detail/tier/uploader.h"

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "cluster/ask_shards.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "data/detail/segments/segment_content.h"
#include "data/detail/tier/blob_contents.h"
#include "data/detail/tier/blob_format.h"
#include "data/detail/tier/flash_rules.h"
#include "data/detail/tier/required.h"
#include "meta/level.h"
#include "runtime/backoff.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kStoreRound = 2s;
constexpr runtime::Duration kWaitMost = 1min;  // after failures, between two tries
// Segments in use stay at the head of a tiered volume's queue. This limits the rate at which they are read.
constexpr runtime::Duration kPausePerUnstored = 100ms;
constexpr runtime::Duration kUnreadableFor = 10min;
constexpr runtime::Duration kStoreKnownWithin = 1min;  // of a start; afterwards it counts as turned off
constexpr Hlc kAnyGrant{~u64{0}};

Task<void> Uploader::run(ShardId shard) {
  store_.backups.erase(shard);  // below level 5, another leader may have reclaimed content meanwhile
  figures_.erase(shard);
  const runtime::Instant began = background_.env.now();
  bool knows_backup = false;
  runtime::Duration wait = kStoreRound;
  runtime::Backoff backoff(10s, kWaitMost);
  runtime::Instant tiered_at = background_.env.now();
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), wait);
    if (wait == kStoreRound) backoff.reset();  // the last round did not fail
    wait = kStoreRound;
    if (!std::exchange(knows_backup, true)) co_await store_.load_backup(&background_, shard);
    if (store_.of(background_, shard) == nullptr) {
      figures_.erase(shard);
      if (background_.env.now() - began > kStoreKnownWithin)
        co_await store_.abandon_backup(&background_, shard);
      continue;
    }
    for (Batch& batch : co_await choose(shard, &tiered_at)) {
      if (background_.stopping) break;
      co_await require_tiered_chunks(shard, &batch);
      const Result<void> done = co_await store(shard, std::move(batch)).result();
      if (done) continue;
      log::warn("tier", "cold segments could not be copied to the object store; it will be tried again",
                {log::kv("shard", shard), log::kv("error", done.error().to_string())});
      // Deleting files must free space while the store fails, so the backup is abandoned.
      if (store_.is_room_short(background_)) co_await store_.abandon_backup(&background_, shard);
      wait = backoff.next();
      break;
    }
  }
}

void Uploader::summarize(ShardId shard, StorageSummaryReply& reply) const {
  const auto figures = figures_.find(shard);
  if (figures == figures_.end()) return;
  reply.stored_bytes = figures->second.stored;
  reply.away_bytes = figures->second.away;
  reply.unstored_bytes = figures->second.unstored;
  reply.blobs = figures->second.blobs;
  reply.store_looked = figures->second.began;
  reply.oldest_unstored = figures->second.oldest_unstored;
}

bool Uploader::has_stored_backup(ShardId shard, runtime::Instant since) const {
  const auto figures = figures_.find(shard);
  return figures != figures_.end() && figures->second.scanned > since &&
         figures->second.backup == store_.backup_at(shard) && figures->second.awaited.empty();
}

std::set<VolumeId> Uploader::volumes_awaited_by_backup(ShardId shard) const {
  const auto figures = figures_.find(shard);
  return figures == figures_.end() ? std::set<VolumeId>() : figures->second.awaited;
}

bool Uploader::lags(ShardId shard) const {
  const auto figures = figures_.find(shard);
  return figures != figures_.end() && figures->second.unstored != 0 && store_.is_room_short(background_);
}

bool Uploader::Batch::has_room_for(std::size_t count, u64 bytes) const {
  for (const SegmentRecord& record : segments) bytes += record.length;
  return segments.size() + count <= kBlobSegmentsMost && kBlobHeadBytes + bytes <= kBlobBytesMost;
}

// Groups what waits into objects. The last one may be small; then it waits until its oldest segment is due.
Task<std::vector<Uploader::Batch>> Uploader::choose(ShardId shard, runtime::Instant* tiered_at) {
  Round round;
  Figures& figures = round.figures;
  figures.began = background_.wall();
  figures.scanned = background_.env.now();
  figures.backup = store_.backup_at(shard);
  background_.forget_past(unreadable_);
  co_await background_.warm(shard, read_volume_rows);
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  if (!queues || queues->rows() == nullptr) co_return std::vector<Batch>();
  figures.stored = queues->head().totals.stored_bytes;
  figures.away = queues->head().totals.evicted_bytes;
  figures.blobs = queues->head().objects;
  const bool tiered_due = figures.scanned >= *tiered_at;
  for (const auto& [volume, sums] : load_volume_sums(*queues->rows())) {
    if (sums.uploads == 0) continue;
    meta::TierPolicy policy = FlashRules(*queues->state(), figures.began).policy_of(volume);
    if (CFS_MUTANT(data_copies_wait_for_flash)) policy.use = meta::TierUse::cache;
    if (policy.use == meta::TierUse::cache) {
      const u64 before = figures.unstored;
      co_await choose_required(&*queues, SegmentQueue::upload, volume, kAnyGrant, &round);
      figures.unstored = std::max(figures.unstored, before + sums.unstored_bytes);
    } else if (policy.use == meta::TierUse::tiered) {
      const Hlc last_cached = meta::last_cached_at(*queues->state(), volume);
      const Hlc unused_before = earlier(figures.began, std::chrono::seconds(policy.after_seconds));
      co_await choose_required(&*queues, SegmentQueue::upload, volume, last_cached, &round);
      co_await choose_required(&*queues, SegmentQueue::required, volume, kAnyGrant, &round);
      if (tiered_due) co_await choose_unused(&*queues, volume, unused_before, &round);
    }
    if (queues->state() == nullptr || background_.stopping) co_return std::vector<Batch>();
  }
  if (tiered_due) *tiered_at = figures.scanned + static_cast<i64>(round.skipped) * kPausePerUnstored;
  std::ranges::sort(round.segments, {}, &SegmentRecord::id);
  const auto repeated = std::ranges::unique(round.segments, {}, &SegmentRecord::id);
  round.segments.erase(repeated.begin(), repeated.end());
  std::vector<Batch> batches(1);
  const u32 last_length = round.segments.empty() ? 0 : round.segments.back().length;
  for (SegmentRecord& record : round.segments) {
    if (!batches.back().has_room_for(1, record.length)) batches.emplace_back();
    batches.back().segments.push_back(std::move(record));
  }
  const Hlc oldest = round.segments.empty() ? Hlc{~u64{0}} : batches.back().segments.front().granted;
  const Hlc wanted = store_.backup_at(shard);
  const bool is_wanted = oldest <= wanted && wanted < figures.began && wanted < figures.oldest_open;
  figures_[shard] = figures;
  // When room is short, nothing waits for company.
  const bool is_due = !batches.back().has_room_for(1, last_length) || store_.is_room_short(background_) ||
                      is_wanted || later(oldest, store_.pace.store_after) <= background_.wall();
  if (batches.back().segments.empty() || !is_due) batches.pop_back();
  co_return batches;
}

bool Uploader::is_to_upload(const meta::ReadContext& state, const SegmentRecord& record) const {
  return record.state != SegmentState::away && !state.get(stored_key(record.id)) &&
         (record.live_bytes > 0 || store_.backup_may_need(background_, record));
}

// Old segments can become required all the time. A backup that waited for those too might never end.
bool Uploader::backup_waits_for(const meta::ReadContext& state, const SegmentRecord& record) const {
  const auto backup = store_.backups.find(shard_of(record.id));
  if (backup == store_.backups.end() || record.granted > backup->second.at) return false;
  const auto required = state.load<RequiredRecord>(required_key(record.id));
  return !required || required->since <= backup->second.required_by.value_or(kAnyGrant);
}

// A queue is in the order of grants. So the oldest segment that a backup waits for is among the first.
Task<void> Uploader::choose_required(const SegmentQueues* queues, SegmentQueue queue, VolumeId volume,
                                     Hlc granted_by, Round* round) {
  Figures& figures = round->figures;
  QueueWalk walk(*queues, queue_prefix(queue, volume.value));
  for (std::size_t taken = 0; co_await walk.next();) {
    FlashRules rules(*queues->state(), background_.wall());
    for (SegmentRecord& record : walk.segments) {
      if (record.granted > granted_by) co_return;
      if (!is_to_upload(*queues->state(), record)) continue;
      const bool is_over_limit = taken == kSegmentsPerRound;
      if (is_over_limit ? record.granted <= figures.backup : backup_waits_for(*queues->state(), record))
        figures.awaited.insert(volume);
      if (is_over_limit) co_return;
      figures.oldest_unstored = std::min(figures.oldest_unstored, record.granted);
      if (!record.is_final()) {
        figures.oldest_open = std::min(figures.oldest_open, record.granted);
      } else if (rules.goes_to_store(record)) {
        if (!unreadable_.contains(record.id)) ++taken;
        figures.unstored += record.length;
        round->segments.push_back(std::move(record));
      }
    }
  }
}

Task<void> Uploader::choose_unused(const SegmentQueues* queues, VolumeId volume, Hlc granted_by,
                                   Round* round) {
  QueueWalk walk(*queues, queue_prefix(SegmentQueue::upload, volume.value));
  for (std::size_t taken = 0; taken < kSegmentsPerRound;) {
    if (!co_await walk.next()) break;
    FlashRules rules(*queues->state(), background_.wall());
    for (SegmentRecord& record : walk.segments) {
      if (record.granted > granted_by) co_return;
      if (!record.is_final() || !is_to_upload(*queues->state(), record) || rules.is_awaited_in_store(record))
        continue;
      if (!rules.goes_to_store(record)) {
        ++round->skipped;
        continue;
      }
      if (!unreadable_.contains(record.id)) ++taken;
      round->figures.unstored += record.length;
      round->segments.push_back(std::move(record));
    }
  }
}

Task<Result<void>> Uploader::require_chunks_in(std::vector<SegmentId> segments) {
  const auto found =
      co_await cluster::ask_all_shards(background_.env, background_.router, ChunksIn(std::move(segments)));
  std::map<ShardId, meta::RequireChunks> requests;
  for (const auto& [shard, reply] : found)
    for (const ChunksInReply::Row& row : reply.rows) requests[shard].hashes.push_back(row.hash);
  for (auto& [shard, request] : requests) request.for_upload = true;
  co_await cluster::ask_shards(background_.env, background_.router, std::move(requests));
  co_return Result<void>();
}

// What a tiered volume has uploaded stays uploaded, with its bases, wherever it moves. If that cannot be
// recorded now, only the other segments of the batch go.
Task<void> Uploader::require_tiered_chunks(ShardId shard, Batch* batch) {
  co_await background_.warm(shard, reads_of_records(batch->segments));
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr || meta::level_of(*state) < meta::kRequiredContentLevel ||
      CFS_MUTANT(backup_rewrite_forgets_archive))
    co_return;
  std::vector<SegmentId> tiered;
  for (const SegmentRecord& record : batch->segments)
    if (kept_apart_for(*state, record) != VolumeId{}) tiered.push_back(record.id);
  if (tiered.empty()) co_return;
  if (!runtime::report_outcome("tier_require", co_await require_chunks_in(tiered).result(), shard))
    std::erase_if(batch->segments,
                  [&](const SegmentRecord& record) { return std::ranges::count(tiered, record.id) != 0; });
}

// Reading, hashing and sending take the processor from clients, and most of their bursts are short. What has
// waited for longer goes all the same, and so does what a copy of the metadata waits for.
Task<void> Uploader::wait_for_turn(ShardId shard, Hlc granted, u64 length) {
  constexpr runtime::Duration kLookAgain = 100ms;
  while (background_.throttle.busy() && granted > store_.backup_at(shard) &&
         !store_.is_room_short(background_) && later(granted, store_.pace.gives_way) > background_.wall())
    co_await background_.env.executor().sleep(kLookAgain);
  co_await background_.throttle.pay(length);
}

Task<Result<void>> Uploader::store(ShardId shard, Batch batch) {
  const auto permit = co_await permits_.acquire(background_.env.executor());
  const std::shared_ptr<objects::ObjectStore> objects = store_.of(background_, shard);
  if (objects == nullptr) co_return Result<void>();
  co_await confirm_store_owner(&background_.router);
  BlobHead head;
  head.cluster = store_.cluster;
  std::vector<Buffer> content(1);
  StoreSegments op;
  op.length = kBlobHeadBytes;
  op.replaces = std::move(batch.replaces);
  std::vector<StoredSegment> inside;
  for (SegmentRecord& record : batch.segments) {
    co_await wait_for_turn(shard, record.granted, record.length);
    const SegmentId id = record.id;
    const SegmentRange all{0, record.length};
    Result<std::vector<Buffer>> pieces =
        co_await background_.reader.read_pieces(std::make_shared<const SegmentRecord>(record), all).result();
    if (pieces) {
      const auto checked = co_await check_segment_content(background_.env, *pieces, all.length).result();
      if (!checked) pieces = fail(checked.error());
    }
    if (!pieces) {  // repair looks after it
      unreadable_[id] = background_.env.now() + kUnreadableFor;
      log::debug("tier", "a segment cannot be read now, and is stored later",
                 {log::kv("segment", id), log::kv("error", pieces.error().to_string())});
      continue;
    }
    const u32 offset = static_cast<u32>(op.length);
    u32 checksum = 0;
    for (Buffer& piece : *pieces) {
      checksum = crc32c(piece.span(), checksum);
      content.push_back(std::move(piece));
    }
    head.parts.push_back({id, offset, all.length, checksum});
    op.segments.push_back({id, offset});
    inside.push_back({std::move(record), {{}, offset, all.length}});
    op.length += all.length;
  }
  if (op.segments.empty()) co_return Result<void>();
  const BeginBlobReply begun = co_await background_.router.call(shard, BeginBlob());
  op.blob = head.blob = begun.blob;
  content.front() = encode_blob_head(head);
  co_await objects->put(blob_name(store_.cluster, begun.blob), std::move(content));
  CFS_PROBE(data_segments_stored, "segments are in the object store");
  // The cluster may have moved to another bucket meanwhile.
  if (store_.now() != objects) co_await check_object(&store_, begun.blob, inside);
  // The old objects will be deleted, and they may have the only copy.
  if (!op.replaces.empty() && !CFS_MUTANT(data_rewrites_unseen)) {
    co_await check_object(&store_, begun.blob, std::move(inside));
    CFS_PROBE(data_object_rewritten, "what lives in objects that are mostly dead goes into a new one");
  }
  const Result<meta::Nothing> told = co_await background_.router.call(shard, std::move(op)).result();
  if (told) co_return Result<void>();
  // It was given up meanwhile, and nobody else would delete an object that came so late.
  if (told.error().code != Errc::conflict) co_return fail(told.error());
  co_await confirm_store_owner(&background_.router);
  (void)co_await objects->remove(blob_name(store_.cluster, begun.blob)).result();
  co_return fail(told.error());
}

}  // namespace claudefs::data
