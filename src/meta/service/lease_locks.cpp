// Waits for file locks: clients hear when a lock that was in the way may be gone.
#include <algorithm>

#include "base/probe.h"
#include "meta/detail/locks.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {

void LeaseKeeper::lock_released(LedShard& led, InodeId inode) {
  const auto at = led.lock_waiters.find(inode);
  if (at == led.lock_waiters.end()) return;
  for (const SessionId session : at->second)
    scope_.spawn(push(session, LockReleased::kMethod, wire::encode(LockReleased{inode})));
  led.lock_waiters.erase(at);
}

void LeaseKeeper::lock_released_all(LedShard& led) {
  std::vector<InodeId> inodes;
  for (const auto& [inode, sessions] : led.lock_waiters) inodes.push_back(inode);
  for (const InodeId inode : inodes) lock_released(led, inode);
}

bool LeaseKeeper::is_held_by_gateway(const LedShard& led, InodeId inode, SessionId except) const {
  return std::ranges::any_of(led.table.in_the_way(inode, except, true), [this](SessionId holder) {
    const auto heard = heard_.find(holder);  // only gateways ask to be missed sooner
    return heard != heard_.end() && heard->second.silent_after < kSessionSilent;
  });
}

runtime::Task<Result<Buffer>> LeaseKeeper::set_lock(cluster::ShardRequest request) {
  const SetLock op = co_await wire::decode<SetLock>(request.body);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader);
  // A client that alone uses the file may have locked it by itself: then it tells the shard first.
  Claims claims;
  claims.reads.push_back(op.inode);
  const Guard guard = co_await admit(request.shard, request.id.session, std::move(claims));
  // Promised steps may still have to make the file, or to lock it.
  co_await check_free(service_.machine(request.shard)->reader(), inode_lock(op.inode), false);
  // Until this has ended nobody else gets the file for himself, because he would not know of the new lock.
  const Guard changing(led, request.id.session, {op.inode});
  // Do this before the look at the locks, so that every release after that look is reported.
  if (op.waits) led->lock_waiters[op.inode].insert(op.lock.session);
  if (!op.unlock && !op.reclaim) {
    // Propose nothing while another lock is in the way.
    co_await raft_.read_barrier(request.shard);
    const TestLock test{op.inode, op.lock};
    Buffer tested = co_await service_.machine(request.shard)->query(TestLock::kKind, wire::encode(test));
    const SetLockReply seen = co_await wire::decode<SetLockReply>(tested);
    if (!seen.in_the_way.empty()) co_return tested;
    // Clients of NFS lock for reading without a word while they have a delegation. They tell when the lease
    // under which they got it is recalled.
    if (op.lock.exclusive && is_held_by_gateway(*led, op.inode, request.id.session)) {
      Claims alone;
      alone.changes.push_back(op.inode);
      const Guard recalled = co_await admit(request.shard, request.id.session, std::move(alone));
    }
  }
  Buffer reply = co_await service_.propose(request.shard, request.kind, request.id, request.body);
  // A lock that was made smaller or weaker may let others in too.
  lock_released(*led, op.inode);
  co_return reply;
}

runtime::Task<void> LeaseKeeper::free_left_locks(LedPtr led, SessionId session) {
  if (!led->fencing.insert(session).second) co_return;  // it is under way
  const auto done = co_await service_.propose_op(led->shard, FreeLeftLocks{session}).result();
  led->fencing.erase(session);
  if (!done) co_return;  // the next round of the watch tries again
  CFS_PROBE(meta_left_locks_freed, "nobody has reclaimed the locks of an ended session in time");
  led->left_locks.erase(session);
  lock_released_all(*led);
}

runtime::Task<Result<Buffer>> LeaseKeeper::wait_for_lock(cluster::ShardRequest request) {
  const WaitForLock op = co_await wire::decode<WaitForLock>(request.body);
  const bool circle = waits_.wait(op.waiter, op.holders, env_.now());
  co_return wire::encode(WaitForLockReply{circle});
}

}  // namespace claudefs::meta
