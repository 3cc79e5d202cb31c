// Detects that a node's directory is gone while the node runs: removed, unmounted, or covered by another
// mount. Writes do not show that, because open files stay writable and missing subdirectories are created.
#pragma once

#include <string>

#include "store/superblock.h"

namespace claudefs::store {

// Ends, with the reason, within about a second after `directory` has ceased to hold the superblock of
// `device`. I/O errors and a damaged superblock do not end it. `env` outlives the call.
runtime::Task<std::string> wait_for_directory_loss(runtime::Env* env, std::string directory, DeviceId device);

}  // namespace claudefs::store
