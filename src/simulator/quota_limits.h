// Changes of quota limits while clients work.
#pragma once

#include "simulator/run.h"

namespace claudefs::simulator {

// Sets, changes and removes quota limits at random moments of a round, as an operator would: for the users
// and groups of the workload, for the volume, and for directories, singly and as imports with defaults. If
// the server dies meanwhile, the change may have happened or not.
void change_limits(Cluster& cluster, const Plan& plan, u32 round);

}  // namespace claudefs::simulator
