// What the loss of each rack would do: a part of `claudefs status`.
#pragma once

#include <string>
#include <vector>

#include "cluster/membership.h"

namespace claudefs::manage {

struct RackReport {
  std::string name;
  std::vector<NodeId> nodes;
  u64 lost_bytes = 0;   // data that is readable now and would not be without this rack
  u32 lost_shards = 0;  // metadata shards that have a majority now and would not have one without this rack
  std::string alert() const;  // empty if nothing would be lost
};

// Returns the racks that have a name, sorted by it. Does not fill in lost_bytes, which only the shards'
// leaders know.
std::vector<RackReport> find_racks(const cluster::ClusterMap& map);

}  // namespace claudefs::manage
