#include "client/detail/delegation/lock_steps.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {

constexpr std::size_t kMaxComparedLocks = 64, kMaxToldRanges = 64;

}  // namespace

// A grant also revokes the conflicting locks of suspended sessions. No further session can be suspended with
// a lock while the delegation lasts, so only the first grant of each byte has that effect.
bool LockSteps::note_if_new(const meta::FileLock& lock) {
  const meta::ByteRange range{lock.start, lock.end - lock.start + 1};
  auto& [shared, exclusive] = told_[lock.flock ? 1 : 0];
  meta::RangeSet& told = lock.exclusive ? exclusive : shared;
  if (told.covers(range) || exclusive.covers(range) || CFS_MUTANT(lock_steps_hide_first_grant)) return false;
  if (told.size() == kMaxToldRanges) told = {};
  told.add(range);
  return true;
}

void LockSteps::withdraw_undone(StepQueue& queue, const meta::SetLock& op, std::vector<meta::FileLock> before,
                                const std::vector<meta::FileLock>& after) {
  const bool is_of_nfs = op.identity != 0 || op.reclaim;
  if (is_of_nfs || (!op.unlock && note_if_new(op.lock)) || before.size() > kMaxComparedLocks) {
    first_step_ = 0;
    return;
  }
  if (first_step_ == 0 || !queue.has_only_unsent_locks_from(first_step_)) {
    first_step_ = queue.counts().made;
    before_first_ = std::move(before);
  }
  if (!std::ranges::is_permutation(before_first_, after) && !CFS_MUTANT(lock_steps_withdrawn_while_held))
    return;
  CFS_PROBE(client_lock_steps_withdrawn, "locks are taken and released without a word to the shard");
  queue.withdraw_from(std::exchange(first_step_, 0), op.inode);
}

}  // namespace claudefs::client
