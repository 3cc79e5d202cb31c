// What a shard's chunk index and segment table hold, for audits (the simulator, fsck). This scans both.
#pragma once

#include <map>

#include "data/operations.h"
#include "meta/shard_machine.h"

namespace claudefs::data {

struct IndexCensus {
  std::map<codec::ChunkHash, u64> references;  // of chunks whose count is not zero
  // From a chunk to the one that its stored form builds on.
  std::map<codec::ChunkHash, codec::ChunkHash> bases;
  // In each segment, by the index, whether something refers to the chunks or not.
  std::map<SegmentId, u64> chunk_bytes;
  std::vector<SegmentRecord> segments;
};
IndexCensus take_index_census(const meta::ReadContext& shard);
// Says how the shard's work queues and totals differ from its segment table, if they do.
std::optional<std::string> segment_index_error(const meta::ReadContext& shard);

}  // namespace claudefs::data
