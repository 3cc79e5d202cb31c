// Compares the sums of a shard's segment table with those of the nodes:
// docs/architecture/background.md#inventory.
#pragma once

#include <set>

#include "data/detail/background/background.h"

namespace claudefs::data {

struct Differences {
  // Outside its ranges, a node has exactly the strips that the table names.
  std::map<NodeId, std::vector<store::SegmentIds>> of_node;
  std::vector<store::SegmentIds> ranges;  // of all nodes, in order
  std::set<NodeId> without_sums;          // all, if the table has none
  std::set<NodeId> silent;                // nothing is known of them
};

runtime::Task<Differences> find_differences(Background* background, ShardId shard, std::set<NodeId> nodes);

}  // namespace claudefs::data
