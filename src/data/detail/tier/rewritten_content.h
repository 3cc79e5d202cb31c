// Repacking and consolidation put a file's bytes into new chunks, which have no mark to inherit.
#pragma once

#include "data/chunk_io.h"
#include "data/detail/background/background.h"
#include "meta/partial_chunks.h"

namespace claudefs::data {

// Requires the segments of `stored`, unless backups can do without all old extents of `regions`. Call it
// before the files refer to the new chunks. Errors: the router's.
runtime::Task<Result<void>> inherit_requirement(Background* background, ShardId shard, VolumeId volume,
                                                const std::vector<meta::RegionWork>* regions,
                                                const StoredChunks* stored);

}  // namespace claudefs::data
