// Share reservations of NFS clients, as mounts see them.
#pragma once

#include "client/detail/state.h"
#include "meta/nfs_locks.h"

namespace claudefs::client {

// False in a gateway, which holds reservations for its clients and checks them itself.
inline bool needs_share_check(const State& state, const Inode& inode, u8 access) {
  return meta::may_deny(inode, access) && !state.options.leaves_locks;
}
// Errors: access_denied.
Task<Result<void>> check_share(State& state, InodeId inode, u8 access);

}  // namespace claudefs::client
