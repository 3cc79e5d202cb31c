#include "client/detail/files/local_lock_waiters.h"

#include "base/mutant.h"

namespace claudefs::client {

LocalLockWaiters::Place LocalLockWaiters::join(const Lock& lock) {
  const auto at = waiters_.insert(waiters_.end(), lock);
  return Place(&*at, [this, at](const Lock*) {
    waiters_.erase(at);
    changed.notify_all();
  });
}

bool LocalLockWaiters::is_behind(const Lock& lock, const Place& place) const {
  for (const Lock& earlier : waiters_) {
    if (&earlier == place.get() || CFS_MUTANT(lock_local_waiters_have_no_order)) break;
    if (earlier.flock == lock.flock && earlier.owner != lock.owner && (earlier.exclusive || lock.exclusive) &&
        earlier.start <= lock.end && lock.start <= earlier.end)
      return true;
  }
  return false;
}

runtime::Task<void> LocalLockWaiters::send_to_leader(runtime::Instant deadline) {
  if (CFS_MUTANT(lock_local_waiters_lose_place)) co_return;
  ++senders_;
  changed.notify_all();
  while (!waiters_.empty())
    if (!co_await changed.wait_until(deadline)) break;
  --senders_;
}

}  // namespace claudefs::client
