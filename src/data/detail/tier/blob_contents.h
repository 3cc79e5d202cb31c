// Which segments lie in a blob, and whether its object has them.
#pragma once

#include <vector>

#include "data/detail/background/queues.h"
#include "data/detail/tier/cold_store.h"

namespace claudefs::data {

struct StoredSegment {
  SegmentRecord record;
  StoredPlace place;
};

// The segments of an object in which something lives. The shard must be on this node.
std::vector<StoredSegment> find_blob_contents(const SegmentQueues& queues, BlobId blob);
// The first object from `from` on in which something lives.
std::optional<BlobId> next_live_blob(const meta::ReadContext& index, BlobId from);

// Reads the head of the object, and compares it with `inside`. Errors: corrupt, if the object is not there or
// has something else; those of the store.
runtime::Task<Result<void>> check_object(const ColdStore* store, BlobId blob,
                                         std::vector<StoredSegment> inside);

// Returns false if the object is gone or wrong. Then those of its segments that lie on flash are stored
// again. Errors: those of the store.
runtime::Task<Result<bool>> confirm_object(Background* background, ShardId shard, BlobId blob,
                                           std::vector<StoredSegment> inside);

}  // namespace claudefs::data
