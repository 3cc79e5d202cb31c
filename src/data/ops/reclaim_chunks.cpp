#include <algorithm>

#include "base/mutant.h"
#include "data/detail/index/lost_chunks.h"
#include "data/detail/index/promises.h"
#include "data/detail/index/wanted.h"
#include "data/ops/ops.h"
#include "meta/level.h"

namespace claudefs::data {
namespace {

// How many queue entries one command looks at; at worst most of them are pinned.
constexpr u32 kScanMax = 4096;

// Chunks that lost their last reference before this may go.
Hlc unreferenced_before(const meta::ApplyContext& context, Hlc safe) {
  if (meta::level_of(context) < meta::kOutageReclaimLevel) return safe;
  return std::max(safe, earlier(context.hlc(), kOutageGrace));
}

bool may_go(const ChunkRecord& record, Hlc safe, Hlc before, Hlc now) {
  if (CFS_MUTANT(data_outage_ignores_pins)) safe = before;
  return record.references == 0 && record.pinned_until < std::min(safe, now) && record.zero_since < before &&
         later(record.zero_since, kChunkGrace) < now;
}

}  // namespace

Result<ReclaimChunksReply> apply_reclaim_chunks(meta::ApplyContext& context, const ReclaimChunks& op) {
  ReclaimChunksReply reply;
  if (predates_restore(context, op.safe)) return reply;
  const Hlc now = context.hlc();
  const Hlc before = unreferenced_before(context, op.safe);
  std::vector<ZeroEntry> old;
  context.scan(kZeroPrefix, kZeroPrefix, [&](std::string_view key, std::string_view) {
    const std::optional<ZeroEntry> entry = parse_zero_key(key);
    if (!entry) return true;
    if (entry->zero_since >= before || later(entry->zero_since, kChunkGrace) >= now) return false;
    old.push_back(*entry);
    return old.size() < kScanMax;
  });
  std::vector<ZeroEntry> entries;
  for (const ZeroEntry& entry : old) {
    const std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(entry.hash));
    if (!record || !may_go(*record, op.safe, before, now)) continue;
    reply.more = entries.size() == op.chunks_max;
    if (reply.more) break;
    entries.push_back(entry);
  }
  IndexEffects effects;
  for (const ZeroEntry& entry : entries) {
    const std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(entry.hash));
    effects.live_bytes[record->location.segment] -= record->location.length;
    effects.totals.zero_bytes -= record->location.length;
    effects.totals.saved_bytes -= record->saved;
    if (record->base && !CFS_MUTANT(data_base_not_given_back)) --effects.bases[*record->base];
    context.remove(chunk_key(entry.hash));
    effects.removed.push_back(entry.hash);
    unmark_lost(context, entry.hash);
    forget_want(context, entry.hash);
    context.remove(place_key(record->location.segment, record->location.offset));
    context.remove(zero_key(entry.zero_since, entry.hash));
  }
  effects.totals.chunks -= static_cast<i64>(entries.size());
  effects.emit(context);
  reply.reclaimed = static_cast<u32>(entries.size());
  return reply;
}

}  // namespace claudefs::data
