#include "client/detail/files/file_locks.h"

#include <algorithm>

namespace claudefs::client {

meta::FileLock file_lock(SessionId session, const Lock& lock) {
  meta::FileLock out;
  out.session = session;
  out.owner = lock.owner;
  out.flock = lock.flock;
  out.exclusive = lock.exclusive;
  out.start = lock.start;
  out.end = std::min<u64>(lock.end, INT64_MAX);
  out.pid = lock.pid;
  return out;
}

void note_lock_owner(HandleId id, Handle& handle, u64 owner, bool flock) {
  handle.lock_owners.emplace(owner, flock);
  if (!flock) handle.file->locks.taken_through.emplace(owner, id);
}

void forget_lock_owner(HandleId id, Handle& handle, u64 owner, bool flock) {
  handle.lock_owners.erase({owner, flock});
  if (!flock) handle.file->locks.taken_through.erase({owner, id});
}

void note_lock_grant(const Handle& handle, const Lock& lock, runtime::Instant now) {
  auto& grants = handle.file->locks.grants;
  if (grants.size() < meta::kLocksMax)
    grants.try_emplace({lock.owner, lock.flock, lock.start}, LockGrant{now, handle.writer});
}

void forget_lock_grants(OpenFile& file, const Lock& unlocked) {
  if (unlocked.end < unlocked.start) return;
  auto& grants = file.locks.grants;
  grants.erase(grants.lower_bound({unlocked.owner, unlocked.flock, unlocked.start}),
               grants.upper_bound({unlocked.owner, unlocked.flock, unlocked.end}));
}

// Adjacent locks of an owner are merged.
std::optional<LockGrant> first_grant_of(const OpenFile& file, const meta::FileLock& lock) {
  const std::tuple last(lock.owner, lock.flock, lock.end);
  std::optional<LockGrant> first;
  for (auto at = file.locks.grants.lower_bound({lock.owner, lock.flock, lock.start});
       at != file.locks.grants.end() && at->first <= last; ++at)
    if (!first || at->second.at < first->at) first = at->second;
  return first;
}

void adopt_locks(const SavedOpenFile& from, Handle& handle) {
  handle.locks_lost = from.locks_lost;
  handle.file->was_locked |= from.locks_lost || !from.locks.empty();
  handle.file->locks.taken |= !from.locks.empty();
  if (!from.locks.empty()) handle.file->locks.closed.insert(from.handle);  // nobody knows otherwise
  for (const SavedOpenFile::LockOwner& lock : from.locks)
    note_lock_owner(from.handle, handle, lock.owner, lock.flock);
}

std::set<std::pair<u64, bool>> take_lock_owners(HandleId id, Handle& handle) {
  for (const auto& [owner, flock] : handle.lock_owners)
    if (!flock) handle.file->locks.taken_through.erase({owner, id});
  handle.file->locks.closed.erase(id);
  return std::exchange(handle.lock_owners, {});
}

Task<void> release_lock(ClusterSession* session, FilePtr file, u64 owner, bool flock) {
  Lock all;
  all.owner = owner;
  all.flock = flock;
  forget_lock_grants(*file, all);
  const SessionId of = session->id();
  while ((session->is_current(of) || session->replays()) && !session->common().stopping.is_set()) {
    meta::SetLock set;
    set.inode = file->id();
    set.unlock = true;
    set.lock = file_lock(of, all);
    const auto done = co_await session->command(file->id().shard(), std::move(set)).result();
    if (done || !is_retryable(done.error().code)) co_return;
  }
}

Task<void> release_locks(ClusterSession* session, FilePtr file, std::set<std::pair<u64, bool>> owners) {
  if (owners.empty()) co_return;
  ++file->locks.releasing;
  for (const auto& [owner, flock] : owners) co_await release_lock(session, file, owner, flock);
  if (--file->locks.releasing == 0) file->locks.released.notify_all();
}

}  // namespace claudefs::client
