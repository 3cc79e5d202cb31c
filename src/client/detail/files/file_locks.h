// Releases the locks that programs took through this client, when their handles close.
#pragma once

#include "client/detail/files/open_file.h"
#include "client/detail/session/session.h"
#include "client/saved_session.h"

namespace claudefs::client {

meta::FileLock file_lock(SessionId session, const Lock& lock);
// Notes that the owner takes a lock through this handle, so that a close releases it.
void note_lock_owner(HandleId id, Handle& handle, u64 owner, bool flock);
void forget_lock_owner(HandleId id, Handle& handle, u64 owner, bool flock);
void note_lock_grant(const Handle& handle, const Lock& lock, runtime::Instant now);
void forget_lock_grants(OpenFile& file, const Lock& unlocked);
std::optional<LockGrant> first_grant_of(const OpenFile& file, const meta::FileLock& lock);
void adopt_locks(const SavedOpenFile& from, Handle& handle);  // of another process
// Returns the owners that were noted for the handle, and forgets them.
std::set<std::pair<u64, bool>> take_lock_owners(HandleId id, Handle& handle);
// Releases all locks of the owner on the file. Tries until that is done or the session is over.
Task<void> release_lock(ClusterSession* session, FilePtr file, u64 owner, bool flock);
// Releases all locks that were taken through a handle that is closing.
Task<void> release_locks(ClusterSession* session, FilePtr file, std::set<std::pair<u64, bool>> owners);

}  // namespace claudefs::client
