// Which formats of stored data the nodes of a cluster read and have, while releases of different age work
// together: docs/architecture/nodes.md#mixed-versions.
#pragma once

#include <vector>

#include "cluster/membership.h"

namespace claudefs::cluster {

struct Formats {
  u32 level = 1;              // what all shards of all nodes that are up know
  u32 newest = 1;             // the newest format that any node reads
  u32 common = 1;             // the newest format that all nodes that are up read
  u32 stored = 1;             // the oldest format that the directory of a node that is up has
  u32 begun = 1;              // the newest format that any directory has; the others follow
  std::vector<NodeId> older;  // nodes that are up and do not read `newest`
  std::vector<NodeId> away;
};
// `newest`: what the caller knows that there is, even if no node reads it yet.
Formats formats_of(const ClusterMap& map, u32 newest = 1);

}  // namespace claudefs::cluster
