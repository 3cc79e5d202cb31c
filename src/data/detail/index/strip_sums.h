// For each node, sums over the strips that a shard's segment table gives it:
// docs/formats/segment-index.md#strip-sums.
#pragma once

#include "data/operations.h"
#include "meta/shard_machine.h"
#include "store/strip_sums.h"

namespace claudefs::data {

store::SegmentIds segments_of(ShardId shard);

// With every change of a segment's record. Null: it is not in the table.
void update_strip_sums(meta::ApplyContext& context, const SegmentRecord* before, const SegmentRecord* after);
// Adds the next segments of a table that is older than the sums, and returns them.
std::vector<SegmentRecord> build_strip_sums(meta::ApplyContext& context, std::size_t count);
SegmentId summed_through(const meta::ReadContext& state);
bool has_strip_sums(const meta::ReadContext& state);  // of the whole table

std::map<NodeId, store::RangeSums> load_strip_sums(const meta::ReadContext& state, store::SegmentIds within,
                                                   store::RangeBits bits);
std::optional<std::string> strip_sums_error(const meta::ReadContext& state);  // reads the whole table

}  // namespace claudefs::data
