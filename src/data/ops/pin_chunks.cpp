#include <algorithm>

#include "data/detail/index/lost_chunks.h"
#include "data/detail/index/promises.h"
#include "data/ops/ops.h"

namespace claudefs::data {

static ChunkPlaces pin_for(meta::ApplyContext& context, const std::vector<codec::ChunkHash>& hashes,
                           runtime::Duration use, runtime::Duration time) {
  ChunkPlaces reply;
  reply.valid_until = later(context.hlc(), use);
  const Hlc until = later(context.hlc(), time);
  for (const codec::ChunkHash& hash : hashes) {
    std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(hash));
    if (!record) {
      reply.places.emplace_back();
      continue;
    }
    record->pinned_until = std::max(record->pinned_until, until);
    context.store(chunk_key(hash), *record);
    const bool is_lost = context.get(lost_chunk_key(hash)).has_value();
    reply.places.push_back({!is_lost, record->location, record->chunk_length, record->base});
  }
  return reply;
}

Result<ChunkPlaces> apply_pin_chunks(meta::ApplyContext& context, const PinChunks& op) {
  return pin_for(context, op.hashes, kPinUse, kPinTime);
}

Result<ChunkPlaces> apply_pin_chunks_briefly(meta::ApplyContext& context, const PinChunksBriefly& op) {
  return pin_for(context, op.hashes, kBriefPinUse, kBriefPinTime);
}

}  // namespace claudefs::data
