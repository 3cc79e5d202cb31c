// What the object store holds of a shard's segments.
#include <algorithm>

#include "base/mutant.h"
#include "data/detail/tier/records.h"
#include "data/detail/tier/required.h"
#include "data/ops/ops.h"
#include "data/restore.h"
#include "meta/level.h"

namespace claudefs::data {

Result<BeginBlobReply> apply_begin_blob(meta::ApplyContext& context, const BeginBlob&) {
  if (meta::level_of(context) < 2) return fail(Errc::unsupported, meta::kNeedsLevel);
  BlobRecord record;
  record.id = BlobId{make_segment_id(SiteId{0}, context.shard(), context.next(kObjectCounter)).value};
  record.begun = context.hlc();
  put_blob(context, record);
  return BeginBlobReply{record.id};
}

Result<meta::Nothing> apply_store_segments(meta::ApplyContext& context, const StoreSegments& op) {
  std::optional<BlobRecord> blob = context.load<BlobRecord>(blob_key(op.blob));
  if (blob && blob->settled && blob->length != 0) return meta::Nothing{};  // the command came twice
  if (!blob || blob->settled) return fail(Errc::conflict, fmt::format("blob {} takes nothing more", op.blob));
  for (const StoreSegments::Segment& segment : op.segments) {
    const auto record = context.load<SegmentRecord>(segment_key(segment.id));
    const auto before = context.load<StoredPlace>(stored_key(segment.id));
    if (!record) continue;
    if (before ? std::ranges::count(op.replaces, before->blob) == 0 : record->state != SegmentState::sealed)
      continue;
    if (u64{segment.offset} + record->length > op.length)
      return fail(Errc::invalid_argument, fmt::format("segment {} ends behind its object", segment.id));
    if (before) forget_stored(context, segment.id);
    put_stored(context, segment.id, StoredPlace{op.blob, segment.offset, record->length});
    ++blob->segments;
  }
  blob->settled = true;
  blob->length = op.length;
  put_blob(context, *blob);
  return meta::Nothing{};
}

Result<SegmentsReply> apply_evict_segments(meta::ApplyContext& context, const EvictSegments& op) {
  SegmentsReply reply;
  for (const SegmentId segment : op.segments) {
    std::optional<SegmentRecord> record = context.load<SegmentRecord>(segment_key(segment));
    if (!record || record->state != SegmentState::sealed) continue;
    if (!context.load<StoredPlace>(stored_key(segment)) && !CFS_MUTANT(data_evicts_what_is_not_stored))
      continue;
    // It may be wanted on flash since the leader has chosen it.
    const auto kept = context.load<KeptRecord>(kept_key(segment));
    if (kept && kept->until > context.hlc()) continue;
    forget_kept(context, segment);
    reply.records.push_back(*record);
    leave_flash(*record);
    record->changed = context.hlc();
    put_segment(context, *record);
  }
  return reply;
}

Result<meta::Nothing> apply_keep_segments(meta::ApplyContext& context, const KeepSegments& op) {
  for (const SegmentId segment : op.segments) {
    const auto record = context.load<SegmentRecord>(segment_key(segment));
    const KeptRecord before = context.load<KeptRecord>(kept_key(segment)).value_or(KeptRecord{});
    if (record && record->state != SegmentState::away && before.until < op.until &&
        !CFS_MUTANT(data_pin_not_noted))
      context.store(kept_key(segment), KeptRecord{op.until});
  }
  return meta::Nothing{};
}

Result<meta::Nothing> apply_share_segments(meta::ApplyContext& context, const ShareSegments& op) {
  for (const SegmentId segment : op.segments) {
    std::optional<SegmentRecord> record = context.load<SegmentRecord>(segment_key(segment));
    if (!record || record->owner == SessionId{}) continue;
    record->owner = SessionId{};
    put_segment(context, *record);
  }
  return meta::Nothing{};
}

Result<meta::Nothing> apply_give_up_blobs(meta::ApplyContext& context, const GiveUpBlobs& op) {
  for (const BlobId id : op.blobs) {
    std::optional<BlobRecord> blob = context.load<BlobRecord>(blob_key(id));
    if (!blob || blob->settled) continue;
    blob->settled = true;
    put_blob(context, *blob);
  }
  return meta::Nothing{};
}

Result<meta::Nothing> apply_remove_blobs(meta::ApplyContext& context, const RemoveBlobs& op) {
  for (const BlobId id : op.blobs) {
    const std::optional<BlobRecord> blob = context.load<BlobRecord>(blob_key(id));
    if (blob && blob->settled && blob->segments == 0) remove_blob(context, id);
  }
  return meta::Nothing{};
}

Result<meta::Nothing> apply_lose_blob(meta::ApplyContext& context, const LoseBlob& op) {
  for (const SegmentId segment : op.segments) {
    const auto place = context.load<StoredPlace>(stored_key(segment));
    const auto record = context.load<SegmentRecord>(segment_key(segment));
    if (!place || place->blob != op.blob || !record || record->state != SegmentState::sealed) continue;
    forget_stored(context, segment);
    if (meta::level_of(context) >= meta::kRequiredContentLevel) require_lost_segment(context, *record);
  }
  return meta::Nothing{};
}

Result<meta::Nothing> apply_mark_blob_lost(meta::ApplyContext& context, const MarkBlobLost& op) {
  if (op.lost && context.get(blob_key(op.blob)))
    context.put(lost_blob_key(op.blob), {});
  else
    context.remove(lost_blob_key(op.blob));
  return meta::Nothing{};
}

Result<FindStoredReply> read_find_stored(const meta::ReadContext& context, const FindStored& op) {
  FindStoredReply reply;
  for (const SegmentId segment : op.segments)
    reply.places.push_back(context.load<StoredPlace>(stored_key(segment)).value_or(StoredPlace{}));
  return reply;
}

}  // namespace claudefs::data
