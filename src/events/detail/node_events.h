// Finds events by comparing the cluster map with the recorded topology.
#pragma once

#include "cluster/membership.h"
#include "events/operations.h"

namespace claudefs::events {

inline constexpr i64 kConfirmSeconds = 15;  // how often an unchanged topology is confirmed
inline constexpr i64 kOutageSeconds = 45;   // so long without a confirmation is an outage

// What the map does not know, such as the release of a node that is down, stays as in `before`.
Topology topology_of(const cluster::ClusterMap& map, const Topology& before);
RecordEvents compare_nodes(const EventState& state, const cluster::ClusterMap& map, i64 now);

}  // namespace claudefs::events
