// How much file content the nodes can take: docs/data-path.md#free-space.
#pragma once

#include "cluster/membership.h"

namespace claudefs::data {

// With less free space a node counts as full in `df` and alerts. Clients may still use it: it covers the
// reservation of the last write, and what strips take beyond their content.
inline constexpr u64 kFullBelow = 4_MiB;

// What clients may still write to a node that can hold `capacity` bytes of shards.
u64 free_for_clients(u64 capacity, u64 used);

struct Capacity {  // of content, in the default layout
  u64 total_bytes = 0;
  u64 free_bytes = 0;
};
Capacity capacity_of(const cluster::ClusterMap& map);

// True if so many nodes are full that the others cannot store anything with redundancy.
bool is_cluster_full(const cluster::ClusterMap& map);

}  // namespace claudefs::data
