#include "data/detail/background/repack.h"

#include <algorithm>

#include "base/mutant.h"
#include "cluster/ask_shards.h"
#include "codec/chunk_frame.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "data/detail/index/segment_index.h"
#include "data/detail/index/wanted.h"
#include "data/detail/tier/flash_rules.h"
#include "data/detail/tier/required.h"
#include "data/residence.h"
#include "meta/level.h"
#include "meta/session_volume.h"
#include "meta/warming.h"

namespace claudefs::data {

constexpr std::size_t kSegmentsABatch = 64;
// Until then the leaders of pinned files have seen that their content has moved (flash_keeper.cpp).
constexpr runtime::Duration kPinnedMeanwhile = std::chrono::hours(3);

constexpr std::size_t kRewrittenAwaitingUpload = 2 * kBlobSegmentsMost;  // for each shard and volume

static KeptAs::InStore in_store_of(const meta::ReadContext& state, const SegmentRecord& segment,
                                   VolumeId apart) {
  using enum KeptAs::InStore;
  if (meta::level_of(state) < meta::kRequiredContentLevel || CFS_MUTANT(backup_rewrite_forgets_archive) ||
      CFS_MUTANT(backup_move_forgets_requirement))
    return by_policy;
  // Under tier=off nothing is uploaded, so it stays on flash.
  if (segment.state == SegmentState::away && meta::tier_policy_of(state, apart).use != meta::TierUse::off)
    return evicted;
  return belongs_in_store(state, segment) ? required : by_policy;
}

runtime::Task<bool> waits_for_uploads(Background* background, ShardId shard, KeptAs kept) {
  if (kept.in_store != KeptAs::InStore::evicted) co_return false;
  const std::string queue = queue_prefix(SegmentQueue::required, kept.apart.value);
  co_await background->warm(shard, meta::reads_of_scan(queue, kRewrittenAwaitingUpload));
  std::size_t waiting = 0;
  if (const meta::ReadContext* state = background->state(shard))
    state->scan(queue, queue,
                [&](std::string_view, std::string_view) { return ++waiting < kRewrittenAwaitingUpload; });
  co_return waiting == kRewrittenAwaitingUpload;
}

static bool is_kept_on_flash(const meta::ReadContext& state, SegmentId segment, Hlc now) {
  return state.load<KeptRecord>(kept_key(segment)).value_or(KeptRecord{}).until > now;
}

std::vector<SegmentBatch> into_batches(const meta::ReadContext* state, std::vector<SegmentRecord> segments,
                                       Hlc now, u64 max_bytes) {
  const Wants wants = load_wants(state, segments);
  std::map<KeptAs, std::vector<SegmentRecord>> groups;
  for (SegmentRecord& segment : segments) {
    KeptAs kept{wanted_in(wants, segment.id)};
    if (state != nullptr) {
      kept.apart = kept_apart_for(*state, segment);
      kept.pinned = is_kept_on_flash(*state, segment.id, now);
      kept.in_store = in_store_of(*state, segment, kept.apart);
    }
    groups[kept].push_back(std::move(segment));
  }
  std::vector<SegmentBatch> out;
  for (auto& [kept, group] : groups)
    for (SegmentRecord& segment : group) {
      const u64 live = static_cast<u64>(segment.live_bytes);
      if (out.empty() || out.back().kept != kept || out.back().segments.size() == kSegmentsABatch ||
          out.back().live_bytes + live > max_bytes)
        out.push_back({{}, 0, kept});
      out.back().live_bytes += live;
      out.back().segments.push_back(std::move(segment));
    }
  return out;
}

// The pointers belong to the awaiting work_on_batches().
static runtime::Task<void> work_on_next(Background* background, std::span<SegmentBatch>* left,
                                        const BatchWork* work) {
  while (!left->empty() && !background->stopping) {
    SegmentBatch batch = std::move(left->front());
    *left = left->subspan(1);
    if (!co_await (*work)(std::move(batch))) *left = {};
  }
}

runtime::Task<void> work_on_batches(Background* background, std::vector<SegmentBatch> batches,
                                    std::size_t at_once, BatchWork work) {
  std::span left(batches);
  std::vector<runtime::Task<void>> workers;
  while (workers.size() < std::min(at_once, batches.size()))
    workers.push_back(work_on_next(background, &left, &work));
  if (!workers.empty()) co_await runtime::join_all(background->env.executor(), std::move(workers));
}

void look_for_pins(const meta::ReadContext* state, SegmentBatch& batch, Hlc now) {
  if (state == nullptr) return;
  for (const SegmentRecord& segment : batch.segments)
    batch.kept.pinned = batch.kept.pinned || is_kept_on_flash(*state, segment.id, now);
}

static std::vector<ShardId> index_shards_of(const Background& background, SegmentId segment) {
  const meta::ReadContext* const state = background.state(shard_of(segment));
  const auto known = state != nullptr ? state->load<IndexShards>(index_shards_key(segment)) : std::nullopt;
  return known && known->shards.size() < IndexShards::kMax ? known->shards : std::vector<ShardId>();
}

// If the hint lacks a shard, the segment stays live. The next attempt then finds nothing there, and asks all.
runtime::Task<Result<std::vector<ChunksInReply>>> find_live_chunks(Background* background,
                                                                   std::vector<SegmentId> segments) {
  std::vector<ChunksInReply> out;
  if (segments.empty()) co_return out;
  co_await background->warm(shard_of(segments.front()), reads_of_segments(segments));
  std::map<ShardId, ChunksIn> asks;
  for (const SegmentId segment : segments)
    for (const ShardId shard : index_shards_of(*background, segment)) asks[shard].segments.push_back(segment);
  auto replies = co_await cluster::ask_shards(background->env, background->router, std::move(asks));
  std::set<SegmentId> found;
  for (auto& [shard, reply] : replies) {
    for (const ChunksInReply::Row& row : reply.rows) found.insert(row.location.segment);
    out.push_back(std::move(reply));
  }
  std::erase_if(segments, [&found](SegmentId segment) { return found.contains(segment); });
  if (segments.empty()) co_return out;
  replies =
      co_await cluster::ask_all_shards(background->env, background->router, ChunksIn(std::move(segments)));
  for (auto& [shard, reply] : replies) out.push_back(std::move(reply));
  co_return out;
}

runtime::Task<Result<PackedChunks>> ChunkPacker::write(std::vector<Buffer> chunks, KeptAs kept,
                                                       bool reduced) {
  if (kept.apart == VolumeId{} || CFS_MUTANT(data_move_forgets_volume))
    co_return co_await write(writer_, std::move(chunks), kept, reduced).result();
  // The segment's owner says whose it is. No session has this id: it is the volume alone.
  SegmentPool pool(background_.env, background_.router, SessionId{meta::session_bits_of(kept.apart)});
  DirectWriter writer(background_.env, background_.nodes, pool);
  co_return co_await write(writer, std::move(chunks), kept, reduced).result();
}

// `writer` belongs to the awaiting write().
runtime::Task<Result<PackedChunks>> ChunkPacker::write(DirectWriter& writer, std::vector<Buffer> chunks,
                                                       KeptAs kept, bool reduced) {
  PackedChunks out;
  const u64 limit = background_.nodes.segment_bytes(kept.wanted);
  for (std::size_t at = 0; at < chunks.size();) {
    std::vector<Buffer> pieces;
    u64 bytes = 0;
    for (; at < chunks.size() && bytes + chunks[at].size() <= limit; ++at) {
      bytes += chunks[at].size();
      pieces.push_back(chunks[at]);
    }
    const WrittenSegment written = co_await writer.write(pieces, kept.wanted);
    u32 offset = 0, proof_bytes = 0;
    for (const Buffer& piece : pieces) {
      const auto length = static_cast<u32>(codec::stored_length(piece).value_or(piece.size()));
      out.places.push_back({written.sealed.id, offset, length});
      offset += static_cast<u32>(piece.size());
      proof_bytes += static_cast<u32>(piece.size()) - length;
    }
    SealSegments seal;
    seal.proof_bytes.push_back(proof_bytes);
    seal.encrypted.push_back(written.encrypted ? 1 : 0);
    seal.segments.push_back(written.sealed);
    seal.segments.back().reduced = reduced;
    co_await background_.router.call(shard_of(written.sealed.id), std::move(seal));
    if (kept.in_store == KeptAs::InStore::evicted) {
      RequireSegments required{.segments = {written.sealed.id}, .evict = true};
      co_await background_.router.call(shard_of(written.sealed.id), std::move(required));
    }
    if (kept.pinned && !CFS_MUTANT(data_move_forgets_pin))
      co_await keep_segments(background_.env, background_.router, {written.sealed.id},
                             later(background_.wall(), kPinnedMeanwhile));
    out.valid_until = std::min(out.valid_until, later(written.granted, kGrantUse));
  }
  co_return out;
}

}  // namespace claudefs::data
