// Replaces the disks of several servers at once: as many as the cluster claims to survive.
#pragma once

#include "simulator/cluster.h"
#include "simulator/workload.h"

namespace claudefs::simulator {

// The servers that may fail now, by the rules of `claudefs status`. All must serve and be whole.
u32 failures_survived(Cluster& cluster);

// Does nothing and returns false unless the cluster soon survives two failures or more. The workload must be
// paused: it runs while the servers rejoin, and is paused again at the end, when all of them are started.
bool replace_several_disks(Cluster& cluster, Workload& workload, sim::RandomStream random);

}  // namespace claudefs::simulator
