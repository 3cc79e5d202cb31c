// Chooses the credentials with which a request goes to the servers: docs/architecture/permissions.md.
//
// The kernel has checked the request with everything that it knows: groups, capabilities, ID mappings. FUSE
// passes on at most a uid and a gid. Where these fall short, the mount substitutes credentials that its
// certificate allows it to use anyway.
#pragma once

#include "access/fuse/detail/context.h"

namespace claudefs::access::fuse::detail {

bool is_denied(const Result<Reply>& outcome);

Task<Result<Reply>> run_with_credentials(Context& context, Handler handler, Request request);

// Fills in mode and caller of the inode that `request` creates. Pass the new inode to assign_to_creator().
client::NewNode new_node_of(Context& context, const Request& request, u32 mode, u32 umask);
// If root has created the inode in the caller's place, changes its owner. Removes it if that fails.
Task<Result<client::Inode>> assign_to_creator(Context& context, const Request& request, client::Inode inode,
                                              u32 mode);

}  // namespace claudefs::access::fuse::detail
