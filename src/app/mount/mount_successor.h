// What only the successor of an earlier process does: docs/architecture/crash-recovery.md.
#pragma once

#include "app/mount/mount_state.h"

namespace claudefs::app {

// Waits for the cluster. Returns true if this process is to serve the mount. Otherwise the mount has ended,
// and the pending changes are committed unless there is an error.
runtime::Task<Result<bool>> succeed_dead_process(Mount& mount, Result<void> resumable);

// Once the session exists: commands that have waited ask again, and the cluster hears of the restart.
runtime::Task<void> release_waiting_commands(Mount& mount);
runtime::Task<void> report_when_served(Mount& mount);

}  // namespace claudefs::app
