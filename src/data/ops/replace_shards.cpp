#include "base/mutant.h"
#include "data/ops/ops.h"
#include "meta/level.h"

namespace claudefs::data {

static bool was_replaced(const SegmentRecord& record, const ReplaceShards& op) {
  for (std::size_t i = 0; i < op.nodes.size(); ++i)
    if (op.nodes[i] != NodeId{} &&
        (record.nodes[i] != op.nodes[i] || record.key_of(i).generation != op.generation))
      return false;
  return record.generation == op.generation;
}

Result<meta::Nothing> apply_replace_shards(meta::ApplyContext& context, const ReplaceShards& op) {
  std::optional<SegmentRecord> record = context.load<SegmentRecord>(segment_key(op.segment));
  if (!record) return fail(Errc::stale, fmt::format("segment {} is not in the table", op.segment));
  const bool same_form = record->state == SegmentState::sealed && record->nodes.size() == op.nodes.size();
  if (same_form && was_replaced(*record, op)) return meta::Nothing{};
  if (!same_form || record->generation != op.before || op.generation <= op.before)
    return fail(Errc::conflict, fmt::format("segment {} has generation {}, not {}", op.segment,
                                            record->generation, op.before));
  record->generations.resize(record->nodes.size(), record->generation);
  for (std::size_t i = 0; i < op.nodes.size(); ++i) {
    if (op.nodes[i] == NodeId{}) continue;
    record->nodes[i] = op.nodes[i];
    if (!CFS_MUTANT(data_replaced_shard_has_old_name)) record->generations[i] = op.generation;
  }
  record->generation = op.generation;
  record->changed = context.hlc();
  put_segment(context, *record);
  return meta::Nothing{};
}

Result<BatchReplaceShards::Reply> apply_batch_replace_shards(meta::ApplyContext& context,
                                                             const BatchReplaceShards& op) {
  if (meta::level_of(context) < meta::kNodeScaleLevel) return fail(Errc::unsupported, meta::kNeedsLevel);
  BatchReplaceShards::Reply reply;
  for (const ReplaceShards& each : op.all)
    reply.is_done.push_back(apply_replace_shards(context, each) ? 1 : 0);
  return reply;
}

}  // namespace claudefs::data
