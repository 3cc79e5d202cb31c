#include "data/detail/index/lost_chunks.h"

#include <algorithm>
#include <utility>

#include "codec/chunk_name.h"
#include "data/ops/ops.h"
#include "meta/data_path.h"
#include "meta/level.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::data {
namespace {

bool has_lost_homed_chunk(const meta::ReadContext& context) {
  bool found = false;
  context.scan(kLostChunkPrefix, kLostChunkPrefix, [&](std::string_view key, std::string_view) {
    codec::ChunkHash name;
    copy_bytes(as_bytes(key.substr(kLostChunkPrefix.size(), name.bytes.size())), name.bytes.data());
    found = codec::is_homed(name);
    return !found;
  });
  return found;
}

void note_lost_home(meta::ApplyContext& context, bool has_lost_chunks) {
  if (meta::level_of(context) >= meta::kDataPathLevel)
    context.emit(ShardId{0}, NoteLostHome{context.shard(), has_lost_chunks});
}

Result<LostHomes> read_lost_homes(const meta::ReadContext& context, const ListLostHomes&) {
  return context.load<LostHomes>(kLostHomesKey).value_or(LostHomes());
}

Result<meta::Nothing> apply_note_lost_home(meta::ApplyContext& context, const NoteLostHome& op) {
  LostHomes lost = *read_lost_homes(context, {});
  std::erase(lost.homes, op.home);
  if (op.has_lost_chunks) lost.homes.push_back(op.home);
  if (lost.homes.empty())
    context.remove(std::string(kLostHomesKey));
  else
    context.store(std::string(kLostHomesKey), lost);
  return meta::Nothing{};
}

Result<meta::Nothing> apply_mark_chunks_lost(meta::ApplyContext& context, const MarkChunksLost& op) {
  for (const codec::ChunkHash& hash : op.hashes)
    if (context.get(chunk_key(hash))) context.put(lost_chunk_key(hash), {});
  if (has_lost_homed_chunk(context)) note_lost_home(context, true);
  return meta::Nothing{};
}

Result<meta::Nothing> apply_replace_lost_chunks(meta::ApplyContext& context, const ReplaceLostChunks& op) {
  if (context.hlc() > op.valid_until)
    return fail(Errc::conflict, "the deadline of the new segment has passed");
  IndexEffects effects;
  for (const auto& [hash, location] : op.chunks) {
    std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(hash));
    if (!record || !unmark_lost(context, hash)) continue;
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

bool unmark_lost(meta::ApplyContext& context, const codec::ChunkHash& hash) {
  if (!context.get(lost_chunk_key(hash))) return false;
  context.remove(lost_chunk_key(hash));
  if (codec::is_homed(hash) && !has_lost_homed_chunk(context)) note_lost_home(context, false);
  return true;
}

void register_lost_chunks(meta::OperationTable& table) {
  table.command<NoteLostHome>(apply_note_lost_home);
  table.query<ListLostHomes>(read_lost_homes);
  table.open_to_clients(meta::ClientUse::open, {ListLostHomes::kKind});
  table.command<MarkChunksLost>(apply_mark_chunks_lost, meta::claims_nothing,
                                {.procedure = meta::propose_if_known<MarkChunksLost, 3>});
  table.command<ReplaceLostChunks>(apply_replace_lost_chunks, meta::claims_nothing,
                                   {.procedure = meta::propose_if_known<ReplaceLostChunks, 3>});
  table.open_to_clients(meta::ClientUse::change, {ReplaceLostChunks::kKind});
}

}  // namespace claudefs::data
