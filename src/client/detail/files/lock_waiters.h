// This client's waits for locks: wakes them when it is their turn, and keeps their places in the leaders'
// queues. docs/architecture/locks.md#the-queue
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "client/detail/session/session.h"
#include "meta/lock_messages.h"

namespace claudefs::client {

class LockWaiters {
 public:
  struct Waiter {
    InodeId inode{};
    meta::FileLock lock;  // without a session, because a wait may outlast one
    runtime::Instant since;
    runtime::Condition changed;
    meta::LockTicket ticket{};  // the earliest that it has got
    bool is_woken = false;
  };
  using WaiterPtr = std::shared_ptr<Waiter>;

  LockWaiters(Common common, net::MethodTable* pushes, ClusterSession& session);
  // Call it before the first request, since the turn may come before the reply.
  WaiterPtr begin(InodeId inode, const Lock& lock);
  void note_queued(Waiter& waiter, meta::LockTicket ticket);
  void end(const WaiterPtr& waiter, bool is_held);
  WaiterPtr find(InodeId inode, meta::FileLock lock) const;  // may be null

  Task<void> restore_places(ShardId shard);  // for a new leader
  void wake_all();

 private:
  struct File {
    explicit File(runtime::Executor& executor) : changed(executor) {}
    std::vector<std::weak_ptr<Waiter>> waiters;
    std::vector<meta::FileLock> left;  // of which the leader does not know yet
    bool is_kept = false;              // keep_places() runs
    u32 sending = 0;
    runtime::Condition changed;
  };
  using FileWaits = std::shared_ptr<File>;
  static void wake(const File& file, std::vector<meta::FileLock> locks);  // none: all
  Task<void> keep_places(InodeId inode, FileWaits file);
  Task<void> send_places(InodeId inode, FileWaits file);

  Common common_;
  ClusterSession& session_;
  std::map<InodeId, FileWaits> files_;
};

}  // namespace claudefs::client
