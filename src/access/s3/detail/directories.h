// S3 has no directories, so one that loses its last key must vanish from listings. It is removed if a later
// PUT would create the same again. Otherwise it stays, and is marked as implied, which hides it.
#pragma once

#include "access/s3/detail/objects.h"

namespace claudefs::access::s3 {

enum class Prune : u8 {
  implied,  // only directories that are hidden already
  emptied,  // also those from mkdir: the request has removed their last entry
  expired,  // a lifecycle rule has done that. Those from mkdir are only hidden, because programs may use them
};
// Removes or hides the empty directories of `at`, from the deepest up. Takes the locks of their keys.
Task<void> prune_parents(const OpenBucket& bucket, Location at, Prune which);

// Whether the directory or anything below it is listed. True also if the caller cannot look inside.
Task<Result<bool>> holds_keys(const OpenBucket& bucket, Inode directory);
// Removes the hidden directories below `directory`. Errors: not_empty.
Task<Result<void>> remove_hidden_directories(const OpenBucket& bucket, Inode directory);

}  // namespace claudefs::access::s3
