// Tries out what a mount relies on, and Linux does not promise.
#pragma once

#include "base/result.h"

namespace claudefs::access::fuse {

// Whether a FUSE_NOTIFY_STORE whose copy fails still raises the size: docs/decisions/0090-kernel-size.md.
// It uses a file system of its own, which is attached nowhere. Errors: this process may not make one.
Result<bool> failed_store_raises_size();

}  // namespace claudefs::access::fuse
