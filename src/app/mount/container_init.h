// A container ends with its process 1, and a service with its main process. A mount's serving process ends
// at a crash or an upgrade, so it must not be that one.
#pragma once

#include "base/result.h"

namespace claudefs::app {

bool is_main_process_of_service();  // of systemd 248 or later

// Returns in a child. The parent forwards signals to the mount's current process, and exits with the status
// of the last one. Call it before any thread starts.
Result<void> fork_below_init();

}  // namespace claudefs::app
