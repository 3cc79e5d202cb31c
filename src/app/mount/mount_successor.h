// What only the successor of an earlier process does: docs/architecture/crash-recovery.md.
#pragma once

#include "app/mount/mount_state.h"

namespace claudefs::app {

// Waits for the cluster. Returns true if this process is to serve the mount. Otherwise the mount has ended,
// and the pending changes are committed unless there is an error.
runtime::Task<Result<bool>> succeed_dead_process(Mount& mount, Result<void> resumable);

// Once the session exists: commands that have waited ask again.
runtime::Task<void> release_waiting_commands(Mount& mount);
runtime::Task<void> report_own_restart(Mount& mount, client::ClusterMount* client, bool has_ended);

}  // namespace claudefs::app
