// The reads of background tasks, for Background::warm().
#pragma once

#include <vector>

#include "data/detail/index/records.h"
#include "data/detail/tier/records.h"
#include "meta/warming.h"

namespace claudefs::data {

// A segment's record, and the rows by which tasks judge it: redundancy, encryption, object, pin and policy.
void read_segment_rows(const meta::ReadContext& state, SegmentId segment);
meta::ShardMachine::Reads reads_of_segments(std::vector<SegmentId> segments);
meta::ShardMachine::Reads reads_of_records(const std::vector<SegmentRecord>& records);
// The first `count` entries of a queue, and the rows of their segments.
void read_queue_rows(const meta::ReadContext& state, std::string_view queue, std::size_t count);
void read_open_segments(const meta::ReadContext& state, std::size_t count);  // only their records
void read_volume_rows(const meta::ReadContext& state);                       // each volume's sums and policy
void read_blob_rows(const meta::ReadContext& state, BlobId blob);            // its record and its segments

}  // namespace claudefs::data
