// The segment table of a cluster that comes back from its object store: of all that it names, only objects
// are left.
#include "data/detail/tier/records.h"
#include "data/ops/ops.h"
#include "data/restore.h"

namespace claudefs::data {

constexpr std::size_t kRecordsAtOnce = 2000;
// Objects that were being written when the cluster was lost may still come. Their names stay unused.
constexpr u64 kNamesLeftOut = 4096;

Result<meta::Nothing> apply_adopt_blob(meta::ApplyContext& context, const AdoptBlob& op) {
  const std::optional<BlobRecord> known = context.load<BlobRecord>(blob_key(op.blob));
  if (known && (known->settled || !op.awaited)) return meta::Nothing{};
  while (context.next(kObjectCounter) < (op.blob.value & InodeId::kLocalMask)) {
  }
  BlobRecord blob;
  blob.id = op.blob;
  blob.settled = true;  // and begun at an unknown time: other copies may name what lies in it
  blob.length = op.length;
  for (const AdoptBlob::Segment& segment : op.segments) {
    std::optional<SegmentRecord> record = context.load<SegmentRecord>(segment_key(segment.id));
    if (!record) continue;
    const auto before = context.load<StoredPlace>(stored_key(segment.id));
    if (before ? !op.awaited || before->blob > op.blob : record->state == SegmentState::away) continue;
    forget_stored(context, segment.id);
    forget_kept(context, segment.id);
    leave_flash(*record);
    record->length = segment.length;
    put_segment(context, *record);
    put_stored(context, segment.id, StoredPlace{op.blob, segment.offset, segment.length});
    ++blob.segments;
  }
  if (blob.segments == 0) blob.emptied = context.hlc();
  put_blob(context, blob);
  return meta::Nothing{};
}

Result<ForgetFlashReply> apply_forget_flash(meta::ApplyContext& context, const ForgetFlash& op) {
  ForgetFlashReply reply;
  for (u64 i = 0; op.after == SegmentId{} && i < kNamesLeftOut; ++i) (void)context.next(kObjectCounter);
  std::vector<SegmentRecord> records = load_segments(context, op.after, kRecordsAtOnce);
  reply.more = records.size() == kRecordsAtOnce;
  if (!records.empty()) reply.after = records.back().id;
  for (SegmentRecord& record : records) {
    const bool stored = context.get(stored_key(record.id)).has_value();
    if (!stored && record.live_bytes > 0) {
      ++reply.lost_segments;
      reply.lost_bytes += static_cast<u64>(record.live_bytes);
    }
    forget_kept(context, record.id);
    leave_flash(record);  // a reader of what is lost hears that no object has it
    record.length = std::max(record.length, static_cast<u32>(std::max<i64>(0, record.live_bytes)));
    record.changed = context.hlc();
    put_segment(context, record);
  }
  return reply;
}

}  // namespace claudefs::data
