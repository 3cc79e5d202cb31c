#include "data/detail/space/outlook.h"

#include <set>

#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "data/detail/index/segment_index.h"
#include "data/detail/tier/cold_store.h"
#include "meta/deleted_content.h"
#include "meta/partial_chunks.h"

namespace claudefs::data {
namespace {

constexpr u64 kOutlookEnough = 256_MiB;  // more than any write needs
constexpr std::size_t kOutlookRows = 2048;
constexpr std::size_t kOutlookQueued = 256;  // as many as Compactor::due_bytes() counts
constexpr std::size_t kOutlookRegions = 16;
constexpr runtime::Duration kPinAwaitedFor = std::chrono::seconds(30);

void count_messages(const meta::ReadContext& state, SpaceOutlook::Reply& reply) {
  std::size_t rows = 0;
  meta::scan_outbox(state, [&](u16 kind, const Buffer& body) {
    if (kind == meta::ChunkDeltas::kKind) {
      const auto message = wire::decode<meta::ChunkDeltas>(body).value_or(meta::ChunkDeltas());
      for (const meta::ChunkDeltas::Delta& delta : message.deltas)
        (delta.references < 0 ? reply.garbage_bytes : reply.arriving_bytes) += delta.location.length;
    } else if (kind == SegmentDelta::kKind) {
      const i64 bytes = wire::decode<SegmentDelta>(body).value_or(SegmentDelta()).live_bytes;
      (bytes < 0 ? reply.garbage_bytes : reply.arriving_bytes) += static_cast<u64>(std::abs(bytes));
    }
    return ++rows < kOutlookRows;
  });
}

// Regions that are still being written count too: they become idle while their writer waits.
u64 repackable_bytes(const meta::ReadContext& state, Hlc now) {
  meta::RegionCursor cursor;
  std::set<codec::ChunkHash> chunks;
  u64 stored = 0, live = 0;
  std::size_t regions = 0;
  for (const meta::QueuedRegion& region : meta::next_regions(state, cursor, Hlc{~u64{0}})) {
    const std::optional<meta::RegionWork> work = meta::plan_region(state, region, now);
    if (!work) continue;
    for (const meta::Extent& extent : work->extents) {
      const meta::ChunkRef& chunk = std::get<meta::ChunkRef>(extent.content);
      if (chunks.insert(chunk.hash).second) stored += chunk.chunk_length;
      live += extent.length;
    }
    if (++regions == kOutlookRegions) break;
  }
  return stored - std::min(stored, live);
}

u64 unreferenced_bytes(const meta::ReadContext& state, Hlc now) {
  u64 bytes = state.load<IndexTotals>(kTotalsKey).value_or(IndexTotals{}).zero_bytes;
  std::size_t rows = 0;
  state.scan(kZeroPrefix, kZeroPrefix, [&](std::string_view key, std::string_view) {
    const std::optional<ZeroEntry> entry = parse_zero_key(key);
    const auto record = entry ? state.load<ChunkRecord>(chunk_key(entry->hash)) : std::nullopt;
    if (record && record->pinned_until > later(now, kPinAwaitedFor))
      bytes -= std::min<u64>(bytes, record->location.length);
    return ++rows < kOutlookRows;
  });
  return bytes;
}

// A new segment looks empty too, but is not settled.
u64 empty_segment_bytes(const meta::ReadContext& state, const Background& background) {
  u64 bytes = 0;
  std::size_t rows = 0;
  state.scan(kDeadSegmentPrefix, kDeadSegmentPrefix, [&](std::string_view key, std::string_view) {
    const auto id = parse_segment_key(key);
    const auto record = id ? state.load<SegmentRecord>(segment_key(*id)) : std::nullopt;
    if (record && record->state == SegmentState::sealed && settled(*record, background.wall()) &&
        !background.cold.keeps_for_backup(background, *record))
      bytes += record->length;
    return ++rows < kOutlookRows && bytes < kOutlookEnough;
  });
  return bytes;
}

void read_outlook_rows(const meta::ReadContext& state, bool with_garbage, Hlc now) {
  SpaceOutlook::Reply unused;
  count_messages(state, unused);
  if (!with_garbage) return;
  (void)repackable_bytes(state, now);
  (void)unreferenced_bytes(state, now);
  read_queue_rows(state, kDeadSegmentPrefix, kOutlookRows);
  read_queue_rows(state, queue_prefix(SegmentQueue::compact_flash), kOutlookQueued);
}

}  // namespace

// The stages are read in the order in which garbage passes them, so that it is seen at least once.
runtime::Task<Result<SpaceOutlook::Reply>> find_space_outlook(meta::ShardService* service,
                                                              Background* background, Compactor* compactor,
                                                              ShardId shard, SpaceOutlook request) {
  SpaceOutlook::Reply reply;
  if (request.with_garbage)
    reply.garbage_bytes = (co_await service->call_op(shard, meta::CountDeletedBytes(kOutlookEnough))).bytes;
  co_await background->warm(shard,
                            meta::reads_by(read_outlook_rows, request.with_garbage, background->wall()));
  const meta::ReadContext* state = background->state(shard);
  if (state == nullptr) co_return fail(Errc::not_leader, "the shard has left this node");
  count_messages(*state, reply);
  if (!request.with_garbage) co_return SpaceOutlook::Reply{.arriving_bytes = reply.arriving_bytes};
  if (reply.garbage_bytes < kOutlookEnough)
    reply.garbage_bytes += repackable_bytes(*state, background->wall());
  if (reply.garbage_bytes < kOutlookEnough)
    reply.garbage_bytes += unreferenced_bytes(*state, background->wall());
  if (reply.garbage_bytes < kOutlookEnough) reply.garbage_bytes += empty_segment_bytes(*state, *background);
  reply.garbage_bytes += compactor->due_bytes(*state);
  co_return reply;
}

}  // namespace claudefs::data
