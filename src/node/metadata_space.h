// Keeps the metadata device from filling up: limits the growth of this node's shards, compacts the store, and
// raises the alerts. docs/architecture/nodes.md#a-full-metadata-device
#pragma once

#include <functional>

#include "node/data_disks.h"
#include "store/kv.h"

namespace claudefs::node {

class Node;

// The free space that the store needs for a flush and a compaction.
u64 working_space_of(const store::Kv& kv);

struct MetadataDevice {
  Device device;
  u64 wanted = 0;  // free space for the logs' growth and working_space_of(), which strips leave alone
};
// Runs until it is destroyed. `node` and `kv` must outlive it.
runtime::Task<void> watch_metadata_space(Node& node, store::Kv& kv, std::function<MetadataDevice()> look);

}  // namespace claudefs::node
