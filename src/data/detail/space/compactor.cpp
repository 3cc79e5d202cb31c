#include "data/detail/space/compactor.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "codec/chunk_proof.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/wanted.h"
#include "data/detail/tier/cold_store.h"
#include "runtime/compute.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kCompactRound = 2s;
constexpr runtime::Duration kRetryAfter = 15s;
constexpr u64 kShortFrom = 75;  // per cent of what a node may hold
constexpr CompactionPolicy kAwayPolicy{.dead_share_allowed = 0.33, .always_from = 0.75};
constexpr std::size_t kDueSegmentsCounted = 256;

static CompactionPolicy compaction_policy_for(bool short_of_room) {
  CompactionPolicy policy;
  if (short_of_room) policy.dead_share_allowed /= 2;
  return policy;
}

// A wide stripe is rewritten narrower if the cluster has shrunk or nodes are full, which may cost more than
// its garbage.
static bool would_take_more_space(const Background& background, const SegmentRecord& record) {
  const Layout from = record.layout;
  const meta::ReadContext* const state = background.state(shard_of(record.id));
  if (record.state != SegmentState::sealed || from.data_shards <= kLengthClasses.front().data_strips ||
      state == nullptr)
    return false;
  const auto live = static_cast<u64>(std::max<i64>(record.live_bytes, 0));
  const std::optional<Layout> to =
      background.nodes.layouts().choose(wanted_of(*state, record.id), live, background.nodes.writable());
  return to &&
         live * shards_of(*to) / to->data_shards >= u64{record.length} * shards_of(from) / from.data_shards;
}

struct Compactor::Moving {
  struct Chunk {
    codec::ChunkHash hash;
    Location from, to;
    Buffer stored;  // with its proof, if it has one
    VolumeId volume{};
  };
  std::map<SegmentId, std::vector<Chunk>> chunks;  // in the order of their places
  bool reduced = false;                            // the second tier has looked at all of them
  KeptAs kept;                                     // all of them
  Hlc valid_until{};
  codec::KeyEpoch epoch = 0;
};

Task<void> Compactor::run(ShardId shard) {
  RetryTimes<SegmentId> retry;
  moved_of_[shard] = 0;
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kCompactRound);
    background_.forget_past(retry);
    std::vector<SegmentRecord> chosen = co_await choose(shard, retry);
    // A larger batch costs fewer Raft entries, but needs free space for all of it.
    const u64 max_bytes = background_.any_node_fuller_than(kShortFrom) ? kBatchBytes : 2 * kBatchBytes;
    std::vector<SegmentBatch> batches =
        into_batches(background_.state(shard), std::move(chosen), background_.wall(), max_bytes);
    co_await work_on_batches(&background_, std::move(batches), background_.budget.compactions,
                             std::bind_front(&Compactor::compact_in_round, this, shard, &retry));
  }
}

// `retry` belongs to the awaiting run(). Returns false if the round should end.
Task<bool> Compactor::compact_in_round(ShardId shard, RetryTimes<SegmentId>* retry, SegmentBatch batch) {
  if (co_await waits_for_uploads(&background_, shard, batch.kept)) co_return true;
  // Wait even if it succeeds: until the moved bytes are counted, the segment looks as before.
  for (const SegmentRecord& record : batch.segments)
    (*retry)[record.id] = background_.env.now() + kRetryAfter;
  const Result<u64> moved = co_await rewrite(shard, std::move(batch)).result();
  if (!runtime::report_outcome("compact", moved, shard)) co_return moved.error().code == Errc::corrupt;
  moved_of_[shard] += *moved;
  moved_ += *moved;
  co_return true;
}

Task<Result<u64>> Compactor::rewrite(ShardId shard, SegmentBatch batch) {
  const auto permit = co_await permits_.acquire(background_.env.executor());
  co_await background_.throttle.pay(batch.live_bytes * 2);
  look_for_pins(background_.state(shard), batch, background_.wall());
  co_return co_await compact(std::move(batch)).result();
}

void Compactor::summarize(ShardId shard, StorageSummaryReply& reply) const {
  if (const auto moved = moved_of_.find(shard); moved != moved_of_.end()) reply.moved_bytes = moved->second;
}

u64 Compactor::due_bytes(const meta::ReadContext& state) const {
  const SegmentTotals totals =
      state.load<SegmentIndexHead>(kIndexHeadKey).value_or(SegmentIndexHead()).totals;
  const std::string queue = queue_prefix(SegmentQueue::compact_flash);
  std::vector<SegmentRecord> candidates;
  std::size_t rows = 0;
  state.scan(queue, queue, [&](std::string_view key, std::string_view) {
    auto record = state.load<SegmentRecord>(segment_key(segment_in_queue(key)));
    if (record && !background_.cold.awaits_upload(background_, *record) &&
        !would_take_more_space(background_, *record))
      candidates.push_back(std::move(*record));
    return ++rows < kDueSegmentsCounted;
  });
  u64 bytes = 0;
  for (const SegmentRecord& record : choose_for_compaction(
           std::move(candidates), {totals.flash_live, totals.flash_dead}, background_.wall(),
           compaction_policy_for(background_.any_node_fuller_than(kShortFrom))))
    bytes += record.dead_bytes();
  return bytes;
}

// `retry` belongs to the awaiting run().
Task<std::vector<SegmentRecord>> Compactor::choose(ShardId shard, const RetryTimes<SegmentId>& retry) {
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  if (!queues) co_return std::vector<SegmentRecord>();
  const SegmentTotals& totals = queues->head().totals;
  const bool short_of_room = background_.any_node_fuller_than(kShortFrom);
  const CompactionPolicy policy = compaction_policy_for(short_of_room);
  std::vector<SegmentRecord> out = co_await choose_in(*queues, SegmentQueue::compact_flash,
                                                      {totals.flash_live, totals.flash_dead}, policy, retry);
  // What lives in them goes to flash, and to the store once more, so that costs requests and room.
  if (!short_of_room)
    std::ranges::move(co_await choose_in(*queues, SegmentQueue::compact_evicted,
                                         {totals.evicted_live, totals.evicted_dead}, kAwayPolicy, retry),
                      std::back_inserter(out));
  co_return out;
}

// `queues` and `retry` belong to the awaiting choose().
Task<std::vector<SegmentRecord>> Compactor::choose_in(const SegmentQueues& queues, SegmentQueue queue,
                                                      Garbage garbage, CompactionPolicy policy,
                                                      const RetryTimes<SegmentId>& retry) {
  std::vector<SegmentRecord> candidates;
  for (std::size_t rank = 0; rank < kGarbageClasses.size() && garbage.dead != 0; ++rank) {
    if (kGarbageClasses[rank] < policy.always_from && !garbage.exceeds(policy)) break;
    QueueWalk walk(queues, queue_prefix(queue, rank));
    while (candidates.size() < kSegmentsPerRound) {
      if (!co_await walk.next()) break;
      for (SegmentRecord& record : walk.segments)
        // Garbage that is about to go, or cannot go yet, is no reason to compact other segments.
        if (retry.contains(record.id) || background_.cold.awaits_upload(background_, record) ||
            would_take_more_space(background_, record))
          garbage.dead -= std::min(garbage.dead, record.dead_bytes());
        else if (settled(record, background_.wall()))
          candidates.push_back(std::move(record));
    }
  }
  co_return choose_for_compaction(std::move(candidates), garbage, background_.wall(), policy);
}

Task<Result<u64>> Compactor::compact(SegmentBatch batch) {
  CFS_PROBE(data_compaction, "what is alive in a half dead segment moves");
  std::vector<SegmentRecord>& segments = batch.segments;
  Moving moving;
  moving.reduced = std::ranges::all_of(segments, &SegmentRecord::reduced);
  moving.kept = batch.kept;
  if (CFS_MUTANT(data_compaction_forgets_redundancy)) moving.kept.wanted = {};
  co_await find_chunks(moving, segments);
  std::erase_if(segments, [&](const SegmentRecord& record) { return !moving.chunks.contains(record.id); });
  moving.epoch = (co_await epochs_.current()).epoch;
  Result<u64> nothing_moved = 0;
  std::vector<HeldShard> old;
  for (SegmentRecord& record : segments) {
    const SegmentId id = record.id;
    list_shards(record, old);
    Result<void> read =
        co_await read_chunks(moving, std::make_shared<const SegmentRecord>(std::move(record))).result();
    if (read) read = co_await reencrypt(moving, id).result();
    if (read) continue;
    nothing_moved = fail(Errc::corrupt, fmt::format("segment {} cannot be read: {}", id, read.error().text));
    log::debug("data", "a segment to be compacted cannot be read now",
               {log::kv("segment", id), log::kv("error", read.error().to_string())});
    moving.chunks.erase(id);
  }
  if (moving.chunks.empty()) co_return nothing_moved;
  if (CFS_MUTANT(data_compaction_frees_first))
    co_await remove_shards(background_.env, background_.nodes, std::move(old));
  co_await write_chunks(moving);
  co_await epochs_.check_current(moving.epoch);
  co_return co_await tell_index(moving).result();
}

// `moving` and `segments` belong to the awaiting compact().
Task<Result<void>> Compactor::find_chunks(Moving& moving, const std::vector<SegmentRecord>& segments) {
  std::vector<SegmentId> ids;
  for (const SegmentRecord& record : segments) ids.push_back(record.id);
  const std::vector<ChunksInReply> replies = co_await find_live_chunks(&background_, std::move(ids));
  for (const ChunksInReply& reply : replies)
    for (std::size_t i = 0; i < reply.rows.size(); ++i) {
      const ChunksInReply::Row& row = reply.rows[i];
      const VolumeId volume = i < reply.volumes.size() ? reply.volumes[i] : VolumeId{};
      moving.chunks[row.location.segment].push_back({row.hash, row.location, {}, {}, volume});
    }
  for (auto& [segment, chunks] : moving.chunks)
    std::ranges::sort(chunks, {}, [](const Moving::Chunk& chunk) { return chunk.from.offset; });
  co_return Result<void>();
}

namespace {
struct StoredRun {
  std::size_t first = 0, end = 0;  // chunks that lie one behind the other
  SegmentRange range;
};
// A run includes the bytes behind each chunk that may be its proof.
template <class Chunks>
std::vector<StoredRun> runs_of(const Chunks& chunks, u32 segment_length) {
  std::vector<StoredRun> out;
  for (std::size_t i = 0; i < chunks.size(); ++i) {
    const Location& at = chunks[i].from;
    if (out.empty() || out.back().range.offset + out.back().range.length < at.offset)
      out.push_back({i, i, {at.offset, 0}});
    out.back().end = i + 1;
    const u32 end = at.offset + at.length;
    const u32 proof = at.length / kProofShare;
    SegmentRange& range = out.back().range;
    range.length =
        std::max({range.offset + range.length, end, std::min(end + proof, segment_length)}) - range.offset;
  }
  return out;
}
template <class Chunks>
bool all_check(const Chunks& chunks, const StoredRun& run, const Buffer& bytes) {
  for (std::size_t i = run.first; i < run.end; ++i) {
    const Location& at = chunks[i].from;
    if (!codec::check_chunk(bytes.slice(at.offset - run.range.offset, at.length).span())) return false;
  }
  return true;
}
// `bytes` begin with a stored chunk of this length.
Buffer chunk_and_proof(const Buffer& bytes, u32 length) {
  if (CFS_MUTANT(data_compaction_drops_proofs)) return bytes.slice(0, length);
  return bytes.slice(0, length + codec::find_proof(bytes.span().first(length), bytes.span().subspan(length)));
}
}  // namespace

// Verifies the chunks while reading them, so that damage is never copied. `moving` belongs to the awaiting
// compact().
Task<Result<void>> Compactor::read_chunks(Moving& moving, SegmentPtr record) {
  std::vector<Moving::Chunk>& chunks = moving.chunks.at(record->id);
  for (const StoredRun& run : runs_of(chunks, record->length)) {
    Result<Buffer> bytes = co_await background_.reader.read(record, run.range, 0);
    bool is_right = all_check(chunks, run, *bytes);
    const auto suspects = is_right ? std::vector<ShardMask>() : suspects_of(*record, run.range);
    for (auto without = suspects.begin(); !is_right && without != suspects.end(); ++without) {
      bytes = co_await background_.reader.read(record, run.range, *without).result();
      is_right = bytes && all_check(chunks, run, *bytes);
    }
    if (!is_right) co_return fail(Errc::corrupt, "a live chunk does not check in any copy");
    for (std::size_t i = run.first; i < run.end; ++i)
      chunks[i].stored =
          chunk_and_proof(bytes->slice(chunks[i].from.offset - run.range.offset), chunks[i].from.length);
  }
  co_return Result<void>();
}

// `moving` belongs to the awaiting compact().
Task<Result<void>> Compactor::reencrypt(Moving& moving, SegmentId segment) {
  for (Moving::Chunk& chunk : moving.chunks.at(segment)) {
    const codec::KeyEpoch epoch = codec::key_epoch_of(chunk.stored);
    if (!codec::is_encrypted(chunk.stored) || epoch >= moving.epoch ||
        CFS_MUTANT(data_compaction_keeps_old_key))
      continue;
    const ServerChunks::OfVolume policy = co_await domains_.policy_of(chunk.volume);
    const ServerChunks::Domain domain = co_await domains_.open(policy.domain);
    const codec::ChunkKeys from = co_await domain.keys->at(epoch);
    const codec::ChunkKeys to = co_await domain.keys->at(moving.epoch);
    const auto stored = std::make_shared<Result<Buffer>>(chunk.stored);
    co_await runtime::compute(background_.env, 1, chunk.stored.size(),
                              [stored, from, to, hash = chunk.hash](std::size_t) {
                                *stored = codec::reencrypt_chunk(from, to, hash, **stored);
                              });
    chunk.stored = co_await std::move(*stored);
  }
  co_return Result<void>();
}

// Writes the chunks into new segments and sets the new place of each. `moving` belongs to the awaiting
// compact().
Task<Result<void>> Compactor::write_chunks(Moving& moving) {
  std::vector<Buffer> stored;
  for (const auto& [segment, chunks] : moving.chunks)
    for (const Moving::Chunk& chunk : chunks) stored.push_back(chunk.stored);
  if (CFS_MUTANT(data_compaction_drops_a_chunk) && stored.size() > 1) stored.front() = Buffer();
  const PackedChunks packed = co_await packer_.write(std::move(stored), moving.kept, moving.reduced);
  moving.valid_until = packed.valid_until;
  auto place = packed.places.begin();
  for (auto& [segment, chunks] : moving.chunks)
    for (Moving::Chunk& chunk : chunks) {
      chunk.to = *place++;
      chunk.to.length = chunk.from.length;  // differs only with the seeded bug
    }
  co_return Result<void>();
}

// `moving` belongs to the awaiting compact().
Task<Result<u64>> Compactor::tell_index(const Moving& moving) {
  std::map<ShardId, MoveChunks> by_shard;
  for (const auto& [segment, chunks] : moving.chunks)
    for (const Moving::Chunk& chunk : chunks)
      by_shard[meta::shard_of_chunk(chunk.hash, background_.router.shard_count())].moves.push_back(
          {chunk.hash, chunk.from, chunk.to});
  std::vector<Task<Result<MoveChunksReply>>> calls;
  for (auto& [shard, op] : by_shard) {
    op.valid_until = moving.valid_until;
    op.required = moving.kept.is_required();
    calls.push_back(background_.router.call(shard, std::move(op)));
  }
  u64 moved = 0;
  for (const auto& reply : co_await runtime::join_all(background_.env.executor(), std::move(calls)))
    if (reply) moved += reply->moved_bytes;
  co_return moved;
}

}  // namespace claudefs::data
