// Keeps the queues of lock waiters, and wakes those whose turn it is: docs/architecture/locks.md#the-queue.
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/lock_table.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

LockClaim lock_claim_of(const ReadContext& state, const FileLock& lock) {
  return {lock, !lock.flock && is_nfs_flock(state, lock)};
}

std::vector<LockClaim> held_lock_claims(const ReadContext& state, InodeId inode) {
  const LockTable table = load_lock_table(state, inode);
  std::vector<LockClaim> held;
  for (const FileLock& lock : table.locks)
    if (!table.is_expired(lock)) held.push_back(lock_claim_of(state, lock));
  return held;
}

}  // namespace

void LeaseKeeper::lock_released(LedShard& led, InodeId inode, const FileLock* asking) {
  const auto queue = led.lock_queues.find(inode);
  // Clients restore their places before they reclaim their leases.
  if (queue == led.lock_queues.end() || led.over || !led.unreclaimed.empty()) return;
  std::map<SessionId, LockTurn> turns;
  const std::vector<LockClaim> held = held_lock_claims(service_.machine(led.shard)->reader(), inode);
  for (const FileLock& lock : queue->second.advance(held, env_.now()))
    if (asking == nullptr || lock != *asking) turns[lock.session].locks.push_back(lock);
  for (auto& [session, turn] : turns) {
    CFS_PROBE(meta_lock_waiter_woken, "a waiter is told that its turn has come");
    turn.inode = inode;
    scope_.spawn(push(session, LockTurn::kMethod, wire::encode(turn)));
  }
  if (queue->second.waiters().empty()) led.lock_queues.erase(queue);
  led.lock_turns_changed.notify_all();
}

void LeaseKeeper::lock_released_all(LedShard& led) {
  std::vector<InodeId> inodes;
  for (const auto& [inode, queue] : led.lock_queues) inodes.push_back(inode);
  for (const InodeId inode : inodes) lock_released(led, inode);
}

void LeaseKeeper::join_lock_queue(LedShard& led, const SetLock& op, QueuedLockReply& reply) {
  if (!led.attached.contains(op.lock.session)) return;
  LockQueue& queue = led.lock_queues[op.inode];
  const LockClaim wanted = lock_claim_of(service_.machine(led.shard)->reader(), op.lock);
  reply.ticket = queue.join(wanted, {led.term, ++led.last_lock_ticket}, env_.now());
  if (!reply.ticket || !reply.in_the_way.empty()) return;
  if (!queue.claim_turn(reply.ticket)) {
    lock_released(led, op.inode, &op.lock);
    const auto still = led.lock_queues.find(op.inode);
    // It names no owner, or the detection of deadlocks would count a wait that ends by itself.
    if (still == led.lock_queues.end() || !still->second.claim_turn(reply.ticket))
      reply.in_the_way.emplace_back();
  }
  led.lock_turns_changed.notify_all();
}

Result<Buffer> LeaseKeeper::end_lock_turn(LedShard& led, const SetLock& op, LockTicket ticket,
                                          Result<Buffer> reply) {
  if (!reply && (is_retryable(reply.error().code) || reply.error().code == Errc::busy)) return reply;
  if (reply) {
    TRY_ASSIGN(QueuedLockReply outcome, wire::decode<QueuedLockReply>(*reply));
    outcome.ticket = ticket;
    if (!outcome.in_the_way.empty()) return wire::encode(outcome);
  }
  if (const auto queue = led.lock_queues.find(op.inode); queue != led.lock_queues.end())
    queue->second.leave(op.lock);
  return reply;
}

// A request that does not wait may be refused only for a lock that is held. But if it could take the lock
// between a release and the next waiter's request, programs that poll would starve the waiters.
runtime::Task<void> LeaseKeeper::stand_back_for_turns(LedPtr led, SetLock op) {
  const runtime::Instant deadline = env_.now() + LockQueue::kTurn;
  while (!led->over && !CFS_MUTANT(lock_queue_passed_by_polling)) {
    const auto queue = led->lock_queues.find(op.inode);
    if (queue == led->lock_queues.end() ||
        !queue->second.is_reserved_against(lock_claim_of(service_.machine(led->shard)->reader(), op.lock)) ||
        !co_await led->lock_turns_changed.wait_until(deadline))
      break;
  }
}

bool LeaseKeeper::has_lock_waiters(ShardId shard, InodeId inode) const {
  const LedPtr led = this->led(shard);
  return led != nullptr && led->lock_queues.contains(inode);
}

runtime::Task<Result<Buffer>> LeaseKeeper::keep_lock_places(cluster::ShardRequest request) {
  KeepLockPlaces op = co_await wire::decode<KeepLockPlaces>(request.body);
  const SessionId session = request.id.session;
  co_await raft_.read_barrier(request.shard);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader);
  if (!led->attached.contains(session))
    co_return fail(Errc::not_found, fmt::format("session {} is not attached to this shard", session));
  if (op.places.size() > kLocksMax || op.left.size() > kLocksMax)
    co_return fail(Errc::too_big, "too many waiters for one file");
  const ReadContext& state = service_.machine(request.shard)->reader();
  const std::vector<InodeId> named(1, op.inode);
  co_await check_volume(state, session, named);
  LockQueue& queue = led->lock_queues[op.inode];
  for (FileLock& lock : op.left) {
    lock.session = session;
    queue.leave(lock);
  }
  const std::size_t known = queue.waiters().size();
  KeepLockPlaces::Reply reply;
  // While a place was missing, a client may have begun to grant locks by itself. A request recalls that.
  const bool may_be_delegated = led->table.has_writer(op.inode);
  for (auto& [lock, ticket] : op.places) {
    lock.session = session;
    const bool must_ask = may_be_delegated && !queue.waiters().contains(ticket);
    const LockTicket kept = ticket ? queue.join(lock_claim_of(state, lock), ticket, env_.now()) : ticket;
    if (!kept || must_ask || queue.waiters().at(kept).turn) reply.turns.push_back(lock);
  }
  if (queue.waiters().size() != known)
    CFS_PROBE(meta_lock_place_restored, "a waiter gets back the place that the leader has lacked");
  if (!op.left.empty() || queue.waiters().size() != known) lock_released(*led, op.inode);
  co_return wire::encode(reply);
}

}  // namespace claudefs::meta
