// Which segments lie in a blob, and whether its object has them.
#pragma once

#include <map>
#include <vector>

#include "data/detail/tier/cold_store.h"

namespace claudefs::data {

struct StoredSegment {
  SegmentRecord record;
  StoredPlace place;
};
using BlobContents = std::map<BlobId, std::vector<StoredSegment>>;

// The stored segments of a shard in which something lives. Nothing: this node does not have the shard any
// more.
runtime::Task<std::optional<BlobContents>> find_blob_contents(Background* background, ShardId shard);

// Reads the head of the object, and compares it with `inside`. Errors: corrupt, if the object is not there or
// has something else; those of the store.
runtime::Task<Result<void>> check_object(const ColdStore* store, BlobId blob,
                                         std::vector<StoredSegment> inside);

// Returns false if the object is gone or wrong. Then those of its segments that lie on flash are stored
// again. Errors: those of the store.
runtime::Task<Result<bool>> confirm_object(Background* background, ShardId shard, BlobId blob,
                                           std::vector<StoredSegment> inside);

}  // namespace claudefs::data
