// How busy the reactors of a real process are.
#pragma once

#include <vector>

#include "runtime/env.h"

namespace claudefs::runtime {

// Each reactor's CPU time so far, without its polling. Call it on the main reactor.
std::vector<Duration> reactor_busy_times(Env& env);

}  // namespace claudefs::runtime
