// The number of reactors without --reactors: docs/tuning.md#cores.
#pragma once

#include <algorithm>

namespace claudefs::app {

// `shares_cores`: the machine is there for its jobs.
constexpr unsigned default_reactors(unsigned cores, bool shares_cores) {
  constexpr unsigned kMaxUseful = 33;  // the main reactor, and one for each partition
  return std::min(cores, shares_cores ? std::clamp(cores / 4, 4u, 16u) : kMaxUseful);
}

}  // namespace claudefs::app
