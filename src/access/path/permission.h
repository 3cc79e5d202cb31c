// The checks that a kernel makes before it calls a file system. The client library leaves them to its caller
// whenever it answers from its cache: docs/architecture/permissions.md.
#pragma once

#include "client/reads.h"

namespace claudefs::access::path {

using client::Caller;
using client::FileType;
using client::Inode;
using runtime::Task;

// The caller as the servers see them: with root squash, root is nobody.
Caller effective_caller(client::Reads files, Caller caller);

// Checks mode bits, the ACL and supplementary groups. Errors: access_denied.
Task<Result<void>> check_access(client::Reads files, Inode inode, Caller caller, meta::Access want);

// Call before each change of an open file's content. Root keeps the bits.
Task<Result<void>> clear_set_id(client::FileSystem& files, InodeId inode, Caller caller);

// Linux's fs.protected_symlinks: in a sticky directory that all may write, nobody follows a stranger's link.
bool may_follow(const Inode& directory, const Inode& link, const Caller& caller);

// Linux's fs.protected_hardlinks. Errors: not_permitted.
Task<Result<void>> check_link_source(client::FileSystem& files, Inode source, Caller caller);

}  // namespace claudefs::access::path
