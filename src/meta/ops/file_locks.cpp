#include "meta/detail/file_locks.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/detail/lock_table.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/detail/suspension.h"
#include "meta/level.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

bool overlap(const FileLock& a, const FileLock& b) {
  return a.flock == b.flock && a.start <= b.end && b.start <= a.end;
}

}  // namespace

std::vector<FileLock> in_the_way(const std::vector<FileLock>& locks, const FileLock& wanted) {
  std::vector<FileLock> out;
  for (const FileLock& lock : locks)
    if (!same_holder(lock, wanted) && overlap(lock, wanted) && (lock.exclusive || wanted.exclusive))
      out.push_back(lock);
  return out;
}

void replace_range(std::vector<FileLock>& locks, const FileLock& lock, bool unlock) {
  std::vector<FileLock> out;
  FileLock whole = lock;
  for (const FileLock& old : locks) {
    if (!same_holder(old, lock)) {
      out.push_back(old);
      continue;
    }
    const bool touches = old.start <= (lock.end == INT64_MAX ? lock.end : lock.end + 1) &&
                         lock.start <= (old.end == INT64_MAX ? old.end : old.end + 1);
    if (!unlock && touches && old.exclusive == lock.exclusive) {
      whole.start = std::min(whole.start, old.start);
      whole.end = std::max(whole.end, old.end);
      continue;
    }
    if (!overlap(old, lock)) {
      out.push_back(old);
      continue;
    }
    if (old.start < lock.start) {
      out.push_back(old);
      out.back().end = lock.start - 1;
    }
    if (old.end > lock.end) {
      out.push_back(old);
      out.back().start = lock.end + 1;
    }
  }
  if (!unlock) out.push_back(whole);
  locks = std::move(out);
}

void drop_locks_of(ApplyContext& context, SessionId session) {
  std::vector<std::pair<std::string, LockTable>> changed;
  const std::string table = key_of_table(Table::file_lock);
  context.scan(table, table, [&](std::string_view key, std::string_view value) {
    Result<LockTable> record = wire::decode<LockTable>(as_bytes(value));
    CFS_CHECK(record.has_value());
    const std::size_t dropped =
        std::erase_if(record->locks, [&](const FileLock& lock) { return lock.session == session; }) +
        std::erase_if(record->owners, [&](const NfsOwner& owner) { return owner.id.session == session; });
    if (dropped != 0) changed.emplace_back(std::string(key), std::move(*record));
    return true;
  });
  for (auto& [key, locks] : changed) store_lock_table(context, std::move(key), std::move(locks));
}

namespace {

// Frees what ended sessions have left in the way of `wanted`, and the lock that it was. The latter need not
// be in the way, if it is shared; then others may reclaim the like.
void take_over(const ReadContext& context, LockTable& table, const FileLock& wanted) {
  std::vector<FileLock>& locks = table.locks;
  const auto it = std::ranges::find_if(locks, [&](const FileLock& lock) {
    return lock.flock == wanted.flock && lock.exclusive == wanted.exclusive && lock.start == wanted.start &&
           lock.end == wanted.end && table.is_reclaimable(context, owner_of(lock));
  });
  if (it != locks.end()) locks.erase(it);
  for (FileLock other : in_the_way(locks, wanted)) {
    if (!table.is_reclaimable(context, owner_of(other)) && !CFS_MUTANT(meta_reclaim_takes_any)) continue;
    other.start = wanted.start;
    other.end = wanted.end;
    replace_range(locks, other, true);
  }
}

std::vector<FileLock> without_expired(const LockTable& table, std::vector<FileLock> locks) {
  std::erase_if(locks, [&](const FileLock& lock) { return table.is_expired(lock); });
  return locks;
}

Result<SetLockReply> apply_set_lock(ApplyContext& context, const SetLock& op) {
  FileLock lock = op.lock;
  if (lock.end < lock.start || lock.end > INT64_MAX)
    return fail(Errc::invalid_argument, "a lock's last byte");
  LockTable table = load_lock_table(context, op.inode);
  if (!op.unlock) {
    TRY(load_inode(context, op.inode));
    const bool identified = op.identity != 0 && level_of(context) >= 3;
    if (op.reclaim && identified && !CFS_MUTANT(share_lost_lock_returns))
      return reclaim_kept_lock(context, op);
    if (op.reclaim) take_over(context, table, lock);
    const std::vector<FileLock> conflicts = table.conflicts(context, lock);
    std::vector<FileLock> others = without_expired(table, conflicts);
    if (!others.empty() && !CFS_MUTANT(lock_granted_to_two)) return SetLockReply{std::move(others)};
    for (const FileLock& other : conflicts)
      if (table.is_expired(other)) table.revoke(owner_of(other));
    if (table.locks.size() >= kLocksMax) table.revoke_expired();
    if (table.locks.size() >= kLocksMax) return fail(Errc::too_big, "too many locks on one file");
    if (identified) table.find_or_add(owner_of(lock)).identity = op.identity;
    note_lock_granted(context, op);
  }
  replace_range(table.locks, lock, op.unlock);
  store_lock_table(context, file_locks_key(op.inode), std::move(table));
  return SetLockReply{};
}

Result<SetLockReply> read_lock(const ReadContext& context, const TestLock& op) {
  TRY(check_free(context, inode_lock(op.inode), false));  // promised steps may take or release locks
  const LockTable table = load_lock_table(context, op.inode);
  std::vector<FileLock> conflicts = table.conflicts(context, op.lock);
  // A client that is about to grant locks by itself asks without a session. It could not revoke expired ones.
  if (op.lock.session == SessionId{}) return SetLockReply{std::move(conflicts)};
  return SetLockReply{without_expired(table, std::move(conflicts))};
}

}  // namespace

void register_file_locks(OperationTable& table) {
  // The leader answers SetLock itself (service/lease_locks.cpp); these claims are for steps.
  table.command<SetLock>(apply_set_lock, claims_change<&SetLock::inode>);
  table.query<TestLock>(read_lock, claims_read<&TestLock::inode>);
}

}  // namespace claudefs::meta
