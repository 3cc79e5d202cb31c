#include "data/detail/index/lost_chunks.h"

#include <utility>

#include "data/ops/ops.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::data {
namespace {

Result<meta::Nothing> apply_mark_chunks_lost(meta::ApplyContext& context, const MarkChunksLost& op) {
  for (const codec::ChunkHash& hash : op.hashes)
    if (context.get(chunk_key(hash))) context.put(lost_chunk_key(hash), {});
  return meta::Nothing{};
}

Result<meta::Nothing> apply_replace_lost_chunks(meta::ApplyContext& context, const ReplaceLostChunks& op) {
  if (context.hlc() > op.valid_until)
    return fail(Errc::conflict, "the deadline of the new segment has passed");
  IndexEffects effects;
  for (const auto& [hash, location] : op.chunks) {
    std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(hash));
    if (!record || !context.get(lost_chunk_key(hash))) continue;
    context.remove(lost_chunk_key(hash));
    if (record->zero_since != Hlc{})
      effects.totals.zero_bytes += i64{location.length} - i64{record->location.length};
    // The new form is neither recompressed nor a delta.
    effects.totals.saved_bytes -= std::exchange(record->saved, 0);
    if (record->base) --effects.bases[*record->base];
    record->base.reset();
    move_chunk(context, hash, *record, location, effects);
    context.store(chunk_key(hash), *record);
  }
  effects.emit(context);
  return meta::Nothing{};
}

}  // namespace

void register_lost_chunks(meta::OperationTable& table) {
  table.command<MarkChunksLost>(apply_mark_chunks_lost, meta::claims_nothing,
                                {.procedure = meta::propose_if_known<MarkChunksLost, 3>});
  table.command<ReplaceLostChunks>(apply_replace_lost_chunks, meta::claims_nothing,
                                   {.procedure = meta::propose_if_known<ReplaceLostChunks, 3>});
  table.open_to_clients(meta::ClientUse::change, {ReplaceLostChunks::kKind});
}

}  // namespace claudefs::data
