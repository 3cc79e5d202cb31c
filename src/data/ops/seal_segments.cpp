#include "base/mutant.h"
#include "codec/erasure.h"
#include "data/ops/ops.h"
#include "meta/data_path.h"
#include "meta/level.h"

namespace claudefs::data {
namespace {

Result<void> check_form(const SealSegments::Sealed& sealed) {
  const unsigned k = sealed.layout.data_shards, m = sealed.layout.parity_shards;
  if (k == 0 || k > codec::kMaxDataShards || m > codec::kMaxParityShards || sealed.nodes.size() != k + m ||
      sealed.length == 0 || sealed.generation == 0)
    return fail(Errc::invalid_argument,
                fmt::format("segment {}: {}+{} on {} nodes with {} bytes is no layout", sealed.id, k, m,
                            sealed.nodes.size(), sealed.length));
  return {};
}
bool was_sealed(const SegmentRecord& record, const SealSegments::Sealed& sealed) {
  return record.state == SegmentState::sealed && record.generation == sealed.generation &&
         record.layout == sealed.layout && record.nodes == sealed.nodes && record.length == sealed.length;
}

Result<void> seal(meta::ApplyContext& context, const SealSegments::Sealed& sealed, u32 proof_bytes) {
  TRY(check_form(sealed));
  if (proof_bytes > sealed.length / kProofShare)
    return fail(Errc::invalid_argument, fmt::format("segment {}: {} of its {} bytes cannot be proofs",
                                                    sealed.id, proof_bytes, sealed.length));
  std::optional<SegmentRecord> record = context.load<SegmentRecord>(segment_key(sealed.id));
  if (!record) return fail(Errc::stale, fmt::format("segment {} is not in the table", sealed.id));
  if (was_sealed(*record, sealed)) return {};
  if (sealed.generation <= record->generation)
    return fail(Errc::conflict,
                fmt::format("segment {} has generation {} already", sealed.id, record->generation));
  // A new layout moves the bytes but never changes their number.
  if (record->is_final() && record->length != sealed.length)
    return fail(Errc::invalid_argument,
                fmt::format("segment {} has {} bytes, not {}", sealed.id, record->length, sealed.length));
  // No reference to a proof will come, so the segment does not wait for one before it may go.
  if (!record->is_final() && !CFS_MUTANT(data_proofs_hold_segment)) record->indexed_bytes += proof_bytes;
  record->state = SegmentState::sealed;
  record->layout = sealed.layout;
  record->generation = sealed.generation;
  record->nodes = sealed.nodes;
  record->generations.clear();
  record->length = sealed.length;
  record->reduced = record->reduced || sealed.reduced;
  record->journals.clear();
  record->changed = context.hlc();
  put_segment(context, *record);
  return {};
}

}  // namespace

Result<meta::Nothing> apply_seal_segments(meta::ApplyContext& context, const SealSegments& op) {
  // Below level 2 there may be replicas that do not know the field, and all must come to the same result.
  const std::size_t counted = meta::level_of(context) >= 2 ? op.proof_bytes.size() : 0;
  for (std::size_t i = 0; i < op.segments.size(); ++i)
    TRY(seal(context, op.segments[i], i < counted ? op.proof_bytes[i] : 0));
  if (meta::level_of(context) < meta::kDataPathLevel) return meta::Nothing{};
  for (std::size_t i = 0; i < std::min(op.segments.size(), op.encrypted.size()); ++i)
    if (op.encrypted[i] != 0) context.put(encrypted_segment_key(op.segments[i].id), {});
  return meta::Nothing{};
}

}  // namespace claudefs::data
