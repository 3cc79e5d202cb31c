// What volumes want for segments and chunks beyond what the number of nodes gives:
// docs/data-path.md#redundancy-of-shared-chunks.
#pragma once

#include "data/operations.h"
#include "meta/redundancy.h"

namespace claudefs::data {

using meta::Redundancy;

// The layout for `wanted` on so many nodes. It never survives fewer failures than the layout for the number
// of nodes, because other volumes may refer to the same chunks and rely on that. If there are too few nodes,
// it has fewer data shards.
Layout layout_for(Redundancy wanted, std::size_t nodes);
// What is wanted of the segment, as its shard knows.
Redundancy wanted_of(const meta::ReadContext& context, SegmentId segment);

// For audits: finds a chunk that survives fewer failures than a file that refers to it may ask for, or one
// that builds on such a chunk. `shards` are the states of all shards, in order, while no message is on its
// way.
std::optional<std::string> weaker_than_wanted(const std::vector<const meta::ReadContext*>& shards,
                                              std::size_t nodes);

}  // namespace claudefs::data
