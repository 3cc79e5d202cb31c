// Linux ends a container when its process 1 ends, so a mount's process must not be that one.
#pragma once

#include "base/result.h"

namespace claudefs::app {

// Returns at once unless this is process 1. Else it returns in a child. The parent forwards signals to the
// mount's current process, and exits with the status of the last one. Call it before any thread starts.
Result<void> fork_if_init();

}  // namespace claudefs::app
