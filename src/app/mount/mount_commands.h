// What other processes ask of a mount through its socket: queries, an unmount or a handover.
#pragma once

#include "app/mount/mount_state.h"

namespace claudefs::app {

void open_socket(Mount& mount);
// That may take two seconds, if somebody has connected and says nothing.
runtime::Task<void> close_socket(Mount& mount, std::unique_ptr<MountSocket>& socket);

}  // namespace claudefs::app
