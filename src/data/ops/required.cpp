#include "data/detail/tier/required.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/index/segment_index.h"
#include "data/detail/tier/records.h"
#include "meta/ops/propose_if_known.h"
#include "meta/session_volume.h"

namespace claudefs::data {
namespace {

constexpr std::string_view kRequiredPrefix = "U";  // alone, it is the key of the last unrequired move

struct UnrequiredMove {
  Hlc at{};
  static auto fields(auto& self) { return field_list(self.at); }
};

meta::TierUse tier_use_of(const meta::ReadContext& state, const SegmentRecord& record) {
  const VolumeId volume = meta::volume_of(record.owner);
  return volume == VolumeId{} ? meta::TierUse::cache : meta::tier_policy_of(state, volume).use;
}

// From level 5 on, only tier=off ends this.
bool is_required_by_policy(const meta::ReadContext& state, const SegmentRecord& record) {
  return tier_use_of(state, record) == meta::TierUse::cache ||
         record.granted <= meta::last_cached_at(state, meta::volume_of(record.owner));
}

// Also under tier=off: the volume may leave it again, and a chunk tells its segment only once.
void store_required(meta::ApplyContext& context, const SegmentRecord& record, RequiredRecord row) {
  if (record.state == SegmentState::away) return;
  if (CFS_MUTANT(backup_off_forgets_requirement) && tier_use_of(context, record) == meta::TierUse::off)
    return;
  const bool needs_no_row =
      (meta::level_of(context) >= meta::kRequiredContentLevel && is_required_by_policy(context, record)) ||
      context.get(stored_key(record.id));
  if (needs_no_row && !row.evict) return;
  if (const auto before = context.load<RequiredRecord>(required_key(record.id))) {
    if (before->evict || !row.evict) return;
    row.since = before->since;
  }
  CFS_PROBE(data_segment_required, "a segment must be uploaded before its volume's policy says so");
  SegmentChange change(context, record.id);
  context.store(required_key(record.id), row);
  change.commit();
}

Result<meta::Nothing> apply_require_chunks(meta::ApplyContext& context, const meta::RequireChunks& op) {
  IndexEffects effects;
  effects.for_upload = op.for_upload;
  for (const codec::ChunkHash& hash : op.hashes) {
    std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(hash));
    if (!record || record->upload == Upload::required) continue;
    require_chunk(context, *record, effects);
    context.store(chunk_key(hash), *record);
  }
  effects.emit(context);
  return meta::Nothing{};
}

Result<meta::Nothing> apply_require_segments(meta::ApplyContext& context, const RequireSegments& op) {
  for (const SegmentId segment : op.segments)
    if (const auto record = context.load<SegmentRecord>(segment_key(segment)))
      require_segment(context, *record, op.evict);
  return meta::Nothing{};
}

Result<FindUnrequired::Reply> read_unrequired(const meta::ReadContext& state, const FindUnrequired& op) {
  FindUnrequired::Reply reply;
  for (const SegmentId segment : op.segments) {
    const auto record = state.load<SegmentRecord>(segment_key(segment));
    if (record && !belongs_in_store(state, *record)) reply.segments.push_back(segment);
  }
  return reply;
}

Result<FindOptionalChunks::Reply> read_optional_chunks(const meta::ReadContext& state,
                                                       const FindOptionalChunks& op) {
  FindOptionalChunks::Reply reply;
  for (const codec::ChunkHash& hash : op.hashes) {
    const auto record = state.load<ChunkRecord>(chunk_key(hash));
    if (record && record->upload != Upload::required) reply.segments.push_back(record->location.segment);
  }
  return reply;
}

}  // namespace

std::string required_key(SegmentId segment) {
  return std::string(kRequiredPrefix) + big_endian(segment.value);
}

void require_chunk(meta::ApplyContext& context, ChunkRecord& record, IndexEffects& effects) {
  if (record.upload == Upload::required) return;
  if (record.upload == Upload::optional_moved && !effects.for_upload &&
      record.changed > last_unrequired_move(context))
    context.store(std::string(kRequiredPrefix), UnrequiredMove{record.changed});
  record.upload = Upload::required;
  effects.required.insert(record.location.segment);
  if (record.base && !CFS_MUTANT(backup_base_not_required)) effects.required_bases.push_back(*record.base);
}

void note_move(meta::ApplyContext& context, ChunkRecord& record, IndexEffects& effects) {
  if (record.upload == Upload::optional || record.upload == Upload::optional_moved) {
    record.upload = Upload::optional_moved;
  } else if (record.upload == Upload::required || meta::level_of(context) >= meta::kRequiredContentLevel) {
    require_chunk(context, record, effects);
    if (!CFS_MUTANT(backup_move_forgets_requirement)) effects.required.insert(record.location.segment);
  }
}

void require_segment(meta::ApplyContext& context, const SegmentRecord& record, bool evict) {
  store_required(context, record, {context.hlc(), evict});
}

void require_lost_segment(meta::ApplyContext& context, const SegmentRecord& record) {
  store_required(context, record,
                 {.since = CFS_MUTANT(backup_passes_lost_object) ? context.hlc() : record.granted});
}

void forget_required(meta::ApplyContext& context, SegmentId segment) {
  if (context.get(required_key(segment))) context.remove(required_key(segment));
}

bool is_required(const meta::ReadContext& state, const SegmentRecord& record) {
  return tier_use_of(state, record) != meta::TierUse::off &&
         (is_required_by_policy(state, record) || state.get(required_key(record.id)));
}

bool belongs_in_store(const meta::ReadContext& state, const SegmentRecord& record) {
  if (CFS_MUTANT(backup_off_forgets_requirement) && tier_use_of(state, record) == meta::TierUse::off)
    return false;
  return state.get(stored_key(record.id)) || record.state == SegmentState::away ||
         is_required_by_policy(state, record) || state.get(required_key(record.id));
}

Hlc last_unrequired_move(const meta::ReadContext& state) {
  return state.load<UnrequiredMove>(kRequiredPrefix).value_or(UnrequiredMove{}).at;
}

void register_required(meta::OperationTable& table) {
  constexpr u32 kLevel = meta::kRequiredContentLevel;
  table.command<meta::RequireChunks>(apply_require_chunks, meta::claims_nothing,
                                     {.procedure = meta::propose_if_known<meta::RequireChunks, kLevel>});
  table.command<RequireSegments>(apply_require_segments, meta::claims_nothing,
                                 {.procedure = meta::propose_if_known<RequireSegments, kLevel>});
  table.query<FindUnrequired>(read_unrequired);
  table.query<FindOptionalChunks>(read_optional_chunks);
}

}  // namespace claudefs::data
