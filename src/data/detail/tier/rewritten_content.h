// Repacking and consolidation put a file's bytes into new chunks. These are required, unless the command
// shows that the old ones were not: docs/architecture/tier.md, "Required data".
#pragma once

#include "data/detail/background/background.h"
#include "meta/partial_chunks.h"

namespace claudefs::data {

// Returns RepackRegions::optional_at for `regions`, which must outlive the call. Errors: the router's.
runtime::Task<Result<Hlc>> confirm_optional(Background* background, ShardId shard, VolumeId volume,
                                            const std::vector<meta::RegionWork>* regions);

}  // namespace claudefs::data
