// Requests that wait for a lock which this client has granted by itself, in order:
// docs/architecture/locks.md#local-grants.
#pragma once

#include <list>
#include <memory>

#include "client/types.h"
#include "runtime/sync.h"

namespace claudefs::client {

class LocalLockWaiters {
 public:
  explicit LocalLockWaiters(runtime::Executor& executor) : changed(executor) {}
  bool empty() const { return waiters_.empty(); }

  // A waiter keeps its place until it has the lock, or a ticket from the leader. This object must outlive it.
  using Place = std::shared_ptr<const Lock>;
  Place join(const Lock& lock);
  // True if `lock` conflicts with a waiter before `place`, or with any if that is null.
  bool is_behind(const Lock& lock, const Place& place) const;

  // Sends all waiters to the leader, so that they come before the request that recalls the lease.
  runtime::Task<void> send_to_leader(runtime::Instant deadline);
  bool must_go_to_leader() const { return senders_ != 0; }

  runtime::Condition changed;  // the waiters, or the file's locks

 private:
  std::list<Lock> waiters_;
  u32 senders_ = 0;
};

}  // namespace claudefs::client
