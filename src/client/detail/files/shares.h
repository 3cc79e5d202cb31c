// Share reservations of NFS and SMB clients, as mounts see them.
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

// A handle's reservation is listed among its lock owners, so that a successor keeps it.
inline std::pair<u64, bool> share_owner(HandleId handle) { return {~handle.value, true}; }
// If so, the shard has already checked the handle's access, and refuses later reservations that deny it.
bool holds_share(State& state, HandleId handle);
// The shard does not check writes against the reservations of their own session. `handle` may be 0.
Task<Result<void>> check_write_share(State& state, InodeId inode, HandleId handle);
Task<void> release_share(State& state, HandleId handle);

}  // namespace claudefs::client
