// The permissions of a file that takes another's place.
#pragma once

#include "access/path/file.h"

namespace claudefs::access::path {

// Gives `file` the mode (without set-id bits) and ACL of `old`, and its owner and group where the caller may.
// If the group changes, the group and others get only the rights that both had.
Task<Result<void>> inherit_permissions(client::FileSystem& files, Inode old, File file, Caller caller);

}  // namespace claudefs::access::path
