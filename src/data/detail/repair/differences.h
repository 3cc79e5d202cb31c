// Compares the sums of a shard's segment table with those of the nodes:
// docs/architecture/background.md#inventory.
#pragma once

#include <set>

#include "data/detail/background/background.h"

namespace claudefs::data {

struct Differences {
  struct Range {
    store::SegmentIds segments;
    std::set<NodeId> nodes;
  };
  // Outside these, a node has exactly the strips that the table names. Without sums, it is the whole shard.
  std::vector<Range> ranges;
  std::set<NodeId> silent;  // nothing is known of them
};

runtime::Task<Differences> find_differences(Background* background, ShardId shard, std::set<NodeId> nodes);

}  // namespace claudefs::data
