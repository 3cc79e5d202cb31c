#include "meta/detail/lock_table.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/mutant.h"
#include "meta/detail/file_locks.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/level.h"
#include "meta/nfs_locks.h"

namespace claudefs::meta {
namespace {

bool is_gateway_session(const ReadContext& context, SessionId session) {
  const auto record = context.load<SessionRecord>(session_key(session));
  return record && record->leaves_locks;
}

bool locks_cover(std::vector<FileLock> locks, const FileLock& wanted) {
  std::ranges::sort(locks, {}, &FileLock::start);
  u64 next = wanted.start;
  for (const FileLock& lock : locks)
    if (lock.start <= next) next = std::max(next, lock.end + 1);
  return next > wanted.end;
}

// The locks in the range, at least as strong as the wanted one, of all owners with this identity.
std::vector<FileLock> locks_kept_for(const ReadContext& context, const LockTable& table,
                                     const FileLock& wanted, u64 identity) {
  std::vector<FileLock> out;
  for (const FileLock& lock : table.locks) {
    if (lock.flock || lock.end < wanted.start || wanted.end < lock.start) continue;
    if (wanted.exclusive && !lock.exclusive) continue;
    const NfsOwner* owner = table.find(owner_of(lock));
    if ((owner == nullptr ? 0 : owner->identity) == identity && is_gateway_session(context, lock.session))
      out.push_back(lock);
  }
  return out;
}

}  // namespace

bool is_nfs_flock(const ReadContext& context, const FileLock& lock) {
  return lock.start == 0 && lock.end == INT64_MAX && level_of(context) >= 3 &&
         is_gateway_session(context, lock.session);
}

const NfsOwner* LockTable::find(LockOwner id) const {
  const auto at = std::ranges::lower_bound(owners, id, {}, &NfsOwner::id);
  return at != owners.end() && at->id == id ? &*at : nullptr;
}

NfsOwner& LockTable::find_or_add(LockOwner id) {
  const auto at = std::ranges::lower_bound(owners, id, {}, &NfsOwner::id);
  return at != owners.end() && at->id == id ? *at : *owners.insert(at, NfsOwner{.id = id});
}

bool LockTable::is_expired(const FileLock& lock) const {
  const NfsOwner* owner = find(owner_of(lock));
  return owner != nullptr && owner->state == NfsOwner::State::expired;
}

void LockTable::revoke(LockOwner id) {
  std::erase_if(locks, [id](const FileLock& lock) { return owner_of(lock) == id; });
  std::erase_if(owners, [id](const NfsOwner& owner) { return owner.id == id; });
}

void LockTable::revoke_expired() {
  std::erase_if(locks, [this](const FileLock& lock) { return is_expired(lock); });
  std::erase_if(owners, [](const NfsOwner& owner) { return owner.state == NfsOwner::State::expired; });
}

bool LockTable::is_reclaimable(const ReadContext& context, LockOwner id) const {
  if (const NfsOwner* owner = find(id); owner != nullptr && owner->state != NfsOwner::State::active)
    return true;
  const auto session = context.load<SessionRecord>(session_key(id.session));
  return session && session->has_left_locks();
}

std::vector<FileLock> LockTable::conflicts(const ReadContext& context, const FileLock& wanted) const {
  std::vector<FileLock> out = in_the_way(locks, wanted);
  if (CFS_MUTANT(share_flock_ignores_nfs)) return out;
  for (const FileLock& lock : locks)
    if (lock.flock != wanted.flock && (lock.exclusive || wanted.exclusive) &&
        is_nfs_flock(context, lock.flock ? wanted : lock))
      out.push_back(lock);
  return out;
}

bool LockTable::admit_share(LockOwner id, u8 access, u8 deny) {
  if (CFS_MUTANT(share_denies_nothing)) return true;
  std::vector<LockOwner> expired;
  for (const NfsOwner& other : owners) {
    if (other.id == id || ((other.deny & access) == 0 && (other.access & deny) == 0)) continue;
    if (other.state != NfsOwner::State::expired) return false;
    expired.push_back(other.id);
  }
  for (const LockOwner other : expired) revoke(other);
  return true;
}

LockTable load_lock_table(const ReadContext& context, InodeId inode) {
  return context.load<LockTable>(file_locks_key(inode)).value_or(LockTable{});
}

void store_lock_table(ApplyContext& context, std::string key, LockTable table) {
  if (!table.owners.empty()) {
    std::set<LockOwner> locking;
    for (const FileLock& lock : table.locks) locking.insert(owner_of(lock));
    std::erase_if(table.owners,
                  [&](const NfsOwner& one) { return one.deny == 0 && !locking.contains(one.id); });
  }
  if (!table.owners.empty())
    context.store(std::move(key), table);
  else if (!table.locks.empty())
    context.store(std::move(key), FileLocksRecord{std::move(table.locks)});
  else
    context.remove(std::move(key));
}

Result<SetLockReply> reclaim_kept_lock(ApplyContext& context, const SetLock& op) {
  LockTable table = load_lock_table(context, op.inode);
  std::vector<FileLock> kept = locks_kept_for(context, table, op.lock, op.identity);
  // Locks from before the upgrade have no identity.
  if (!locks_cover(kept, op.lock)) kept = locks_kept_for(context, table, op.lock, 0);
  if (!locks_cover(kept, op.lock)) return fail(Errc::not_found, "the lock was not kept for this owner");
  // Nothing is taken from an active owner: a delayed reclaim would steal the lock from the newer one.
  std::map<LockOwner, std::vector<FileLock>> available;
  for (const FileLock& lock : kept)
    if (same_holder(lock, op.lock) || table.is_reclaimable(context, owner_of(lock)))
      available[owner_of(lock)].push_back(lock);
  std::vector<FileLock> taken;
  for (const auto& [owner, locks] : available) {
    FileLock range = op.lock;
    range.session = owner.session;
    range.owner = owner.owner;
    replace_range(table.locks, range, true);
    taken.insert(taken.end(), locks.begin(), locks.end());
    if (!locks_cover(taken, op.lock)) continue;
    replace_range(table.locks, op.lock, false);
    table.find_or_add(owner_of(op.lock)).identity = op.identity;
    store_lock_table(context, file_locks_key(op.inode), std::move(table));
    return SetLockReply{};
  }
  return SetLockReply{std::move(kept)};
}

Result<void> check_write_not_denied(ApplyContext& context, const Inode& inode) {
  if (!may_deny(inode, kShareWrite) || is_gateway_session(context, context.request().session)) return {};
  LockTable table = load_lock_table(context, inode.id);
  // A mount that serves SMB knows which handle writes, and checks that itself.
  const auto is_own = [&](const NfsOwner& owner) {
    return (owner.deny & kShareWrite) != 0 && owner.id.session == context.request().session;
  };
  if (std::ranges::any_of(table.owners, is_own)) return {};
  if (!table.admit_share({}, kShareWrite, 0))
    return fail(Errc::access_denied, "an NFS or SMB client has the file open and denies writing");
  store_lock_table(context, file_locks_key(inode.id), std::move(table));
  return {};
}

}  // namespace claudefs::meta
