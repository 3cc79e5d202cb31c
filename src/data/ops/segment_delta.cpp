#include "base/log.h"
#include "data/detail/tier/required.h"
#include "data/ops/ops.h"
#include "meta/level.h"

namespace claudefs::data {

static void note_index_shard(meta::ApplyContext& context, SegmentId segment, ShardId shard) {
  if (meta::level_of(context) < meta::kNodeScaleLevel) return;
  IndexShards known = context.load<IndexShards>(index_shards_key(segment)).value_or(IndexShards());
  if (known.shards.size() == IndexShards::kMax || std::ranges::count(known.shards, shard) != 0) return;
  known.shards.push_back(shard);
  context.store(index_shards_key(segment), known);
}

Result<meta::Nothing> apply_segment_delta(meta::ApplyContext& context, const SegmentDelta& op) {
  std::optional<SegmentRecord> record = context.load<SegmentRecord>(segment_key(op.segment));
  if (!record) {
    log::error("data", "a chunk refers to a segment that is not in the table",
               {log::kv("segment", op.segment), log::kv("bytes", op.live_bytes)});
    return meta::Nothing{};
  }
  record->live_bytes += op.live_bytes;
  if (op.live_bytes > 0) {
    // A hint must begin with the first chunk.
    if (op.from && (!record->ever_live || context.get(index_shards_key(op.segment))))
      note_index_shard(context, op.segment, *op.from);
    record->ever_live = true;
    record->indexed_bytes += op.live_bytes;
  }
  if (record->live_bytes < 0) {
    log::error("data", "a segment lost more bytes than were live in it",
               {log::kv("segment", op.segment), log::kv("bytes", op.live_bytes)});
    record->live_bytes = 0;
  }
  record->changed = context.hlc();
  put_segment(context, *record);
  if (op.required) require_segment(context, *record);
  return meta::Nothing{};
}

}  // namespace claudefs::data
