#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "data/detail/tier/required.h"
#include "data/ops/ops.h"
#include "meta/image_ids.h"
#include "meta/level.h"
#include "meta/tier_policy.h"

namespace claudefs::data {
namespace {

using meta::ApplyContext;
using meta::ChunkDeltas;

// The chunk has references again: takes it out of the queue for reclaiming.
void take_reference(ApplyContext& context, const codec::ChunkHash& hash, ChunkRecord& record,
                    IndexEffects& effects) {
  if (record.zero_since == Hlc{}) return;
  context.remove(zero_key(record.zero_since, hash));
  record.zero_since = Hlc{};
  effects.totals.zero_bytes -= record.location.length;
}
void drop_to_zero(ApplyContext& context, const codec::ChunkHash& hash, ChunkRecord& record,
                  IndexEffects& effects) {
  record.zero_since = context.hlc();
  context.put(zero_key(record.zero_since, hash), {});
  effects.totals.zero_bytes += record.location.length;
}

// Below level 5: a volume whose content goes to the store relies on a chunk that another one keeps back.
void share(ApplyContext& context, ChunkRecord& record, VolumeId volume, IndexEffects& effects) {
  if (volume == record.volume || volume == VolumeId{} ||
      meta::tier_policy_of(context, record.volume).use != meta::TierUse::tiered ||
      meta::tier_policy_of(context, volume).use != meta::TierUse::cache ||
      CFS_MUTANT(data_shared_is_kept_back))
    return;
  effects.shared.insert(record.location.segment);
  record.volume = volume;  // of the same domain
}

struct Referrer {
  VolumeId volume{};
  bool tracks_uploads = false;  // the level allows ChunkRecord::upload
  bool is_required = false;
};

void add(ApplyContext& context, const ChunkDeltas::Delta& delta, const Referrer& referrer,
         IndexEffects& effects) {
  const auto [volume, tracks_uploads, is_required] = referrer;
  std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(delta.hash));
  if (!record) {
    if (delta.location.segment == SegmentId{}) {
      log::error("data", "reference to a chunk without a place", {log::kv("chunk", delta.hash.to_hex())});
      return;
    }
    record.emplace();
    record->location = delta.location;
    record->chunk_length = delta.chunk_length;
    record->volume = volume;
    if (tracks_uploads) record->upload = Upload::optional;
    effects.live_bytes[delta.location.segment] += delta.location.length;
    effects.totals.chunks += 1;
    effects.added.push_back(delta.hash);
    context.put(place_key(delta.location.segment, delta.location.offset),
                std::string(as_text(delta.hash.bytes)));
  }
  if (!tracks_uploads)
    share(context, *record, volume, effects);
  else if (is_required)
    require_chunk(context, *record, effects);
  if (!CFS_MUTANT(data_reference_not_counted) || record->references == 0)
    record->references += static_cast<u64>(delta.references);
  take_reference(context, delta.hash, *record, effects);
  record->changed = context.hlc();
  context.store(chunk_key(delta.hash), *record);
}

void subtract(ApplyContext& context, const ChunkDeltas::Delta& delta, IndexEffects& effects) {
  std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(delta.hash));
  // Unsigned arithmetic, because the smallest i64 has no positive counterpart.
  const u64 count = ~static_cast<u64>(delta.references) + 1;
  if (!record || record->references < count)
    log::error("data", "more references dropped than were held",
               {log::kv("chunk", delta.hash.to_hex()), log::kv("dropped", count),
                log::kv("held", record ? record->references : 0)});
  if (!record || record->references == 0) return;
  record->references -= std::min(count, record->references);
  if (CFS_MUTANT(data_reference_freed_twice) && record->references != 0) --record->references;
  if (CFS_MUTANT(data_reclaims_live_chunks) && record->references == 1) record->references = 0;
  if (record->references == 0) drop_to_zero(context, delta.hash, *record, effects);
  record->changed = context.hlc();
  context.store(chunk_key(delta.hash), *record);
}

}  // namespace

Result<meta::Nothing> apply_chunk_deltas(ApplyContext& context, const ChunkDeltas& op) {
  IndexEffects effects;
  Referrer referrer{meta::owning_volume(op.volume), meta::level_of(context) >= meta::kRequiredContentLevel,
                    !op.is_optional && !CFS_MUTANT(backup_reference_requires_nothing)};
  if (CFS_MUTANT(backup_reference_follows_later_policy))
    referrer.is_required = meta::tier_policy_of(context, op.volume).use == meta::TierUse::cache;
  for (const ChunkDeltas::Delta& delta : op.deltas) {
    if (delta.references > 0) add(context, delta, referrer, effects);
    if (delta.references < 0) subtract(context, delta, effects);
  }
  effects.emit(context);
  return meta::Nothing{};
}

}  // namespace claudefs::data
