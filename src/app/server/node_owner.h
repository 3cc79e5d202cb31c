// Keeps a node's files in the hands of the server's user when root runs an offline command on them.
#pragma once

#include "store/devices.h"

namespace claudefs::app {

// If this process is root's and another user owns the node's superblocks, gives new directories to that user
// and becomes it.
Result<void> become_node_owner(const store::DeviceDirectories& directories);

}  // namespace claudefs::app
