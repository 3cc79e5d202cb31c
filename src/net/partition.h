// Which reactor of a node runs a shard: docs/architecture/reactors.md. All nodes must compute the same.
#pragma once

#include "base/ids.h"

namespace claudefs::net {

inline constexpr unsigned kPartitions = 32;

struct Partition {
  u8 value = 0;  // below kPartitions
  auto operator<=>(const Partition&) const = default;
};

// Shard 0 is alone in partition 0, whose reactor has the node's own work too.
constexpr Partition partition_of(ShardId shard) {
  return {static_cast<u8>(shard.value == 0 ? 0 : 1 + (shard.value - 1U) % (kPartitions - 1))};
}

// With fewer reactors, the main one runs all partitions.
constexpr bool spreads_partitions(unsigned reactors) { return reactors >= 3; }

// Partition 0 stays on the main reactor: the leader tasks of shard 0 use the node's own state.
constexpr unsigned reactor_of(Partition partition, unsigned reactors) {
  return spreads_partitions(reactors) && partition.value != 0 ? 1 + (partition.value - 1U) % (reactors - 1)
                                                              : 0;
}

constexpr bool runs_partitions(unsigned reactor, unsigned reactors) {
  return reactor == 0 || (spreads_partitions(reactors) && reactor < kPartitions);
}

}  // namespace claudefs::net
