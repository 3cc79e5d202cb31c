// The locks and share reservations of one file. docs/architecture/nfs.md
#pragma once

#include <vector>

#include "meta/lease_operations.h"
#include "meta/shard_machine.h"

namespace claudefs::meta {

// An NFS lock owner or open owner. It cannot grow, because it stands inside LockTable.
struct NfsOwner {
  enum class State : u8 { active = 0, detached = 1, expired = 2 };  // stored: never renumber
  LockOwner id;
  u64 identity = 0;  // 0: unknown, because it locked below level 3
  State state = State::active;
  u8 access = 0, deny = 0;  // its share reservation
  static auto fields(auto& self) {
    return field_list(self.id, self.identity, self.state, self.access, self.deny);
  }
};

inline LockOwner owner_of(const FileLock& lock) { return {lock.session, lock.owner}; }

// FileLocksRecord with the field that level 3 adds.
struct LockTable {
  std::vector<FileLock> locks;
  std::vector<NfsOwner> owners;  // sorted by id
  static auto fields(auto& self) { return field_list(self.locks, self.owners); }

  const NfsOwner* find(LockOwner id) const;
  NfsOwner& find_or_add(LockOwner id);
  bool is_expired(const FileLock& lock) const;
  void revoke(LockOwner id);
  void revoke_expired();
  // Whether the owner's gateway has ended or has let go of it.
  bool is_reclaimable(const ReadContext& context, LockOwner id) const;
  // Includes expired locks.
  std::vector<FileLock> conflicts(const ReadContext& context, const FileLock& wanted) const;
  // Returns false if another owner's reservation conflicts. Otherwise revokes the expired ones that do.
  bool admit_share(LockOwner id, u8 access, u8 deny);
};

// NFS has no flock: clients send it as a lock on all bytes.
bool is_nfs_flock(const ReadContext& context, const FileLock& lock);
LockTable load_lock_table(const ReadContext& context, InodeId inode);
void store_lock_table(ApplyContext& context, std::string key, LockTable table);

// Moves a range that was kept for `op.identity` to the owner of `op.lock`. If its previous gateway may still
// let go of it, returns the locks to wait for. Errors: not_found (the lock is lost).
Result<SetLockReply> reclaim_kept_lock(ApplyContext& context, const SetLock& op);
// For a change of content by a mount. Gateways check their clients themselves. Errors: access_denied.
Result<void> check_write_not_denied(ApplyContext& context, const Inode& inode);

}  // namespace claudefs::meta
