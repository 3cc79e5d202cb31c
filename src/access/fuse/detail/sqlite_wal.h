// Confines an SQLite database in WAL mode to one mount at a time, because its processes share an index
// through a mapping: docs/architecture/sqlite.md.
#pragma once

#include "access/fuse/detail/context.h"

namespace claudefs::access::fuse::detail {

// FileSystem::set_lock, but it also returns false for the lock that opens such a database while another
// client has it open.
Task<Result<bool>> set_lock_guarding_wal(Context& context, InodeId inode, client::HandleId handle,
                                         client::Lock lock);

}  // namespace claudefs::access::fuse::detail
