// Requests for file locks at the leader: docs/architecture/locks.md.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
// How long a request waits for a live holder's closes. The router's repeats join the first copy meanwhile.
constexpr runtime::Duration kClosesFinishWithin = 5s;
constexpr runtime::Duration kHolderIsLate = 2s;  // since its last keep-alive

}  // namespace

bool LeaseKeeper::is_held_by_gateway(const LedShard& led, InodeId inode, SessionId except) const {
  return std::ranges::any_of(led.table.in_the_way(inode, except, true), [this](SessionId holder) {
    const auto heard = heard_.find(holder);  // only gateways ask to be missed sooner
    return heard != heard_.end() && heard->second.silent_after < kSessionSilent;
  });
}

// Until the guard has ended nobody else gets the write lease, because they would not know of the new lock.
runtime::Task<Result<LeaseKeeper::Guard>> LeaseKeeper::admit_lock(ShardId shard, SessionId session,
                                                                  InodeId inode) {
  ShardMachine& machine = *service_.machine(shard);
  const std::vector<InodeId> named(1, inode);
  co_await machine.warm_if_cold([inode](const ReadContext& state) { (void)state.get(inode_key(inode)); });
  co_await check_volume(machine.reader(), session, named);
  // A client that alone uses the file may have locked it by itself: then it tells the shard first.
  Claims claims;
  claims.reads = named;
  const Guard admitted = co_await admit(shard, session, std::move(claims));
  Guard changing(admitted.led(), session, named);
  co_await raft_.read_barrier(shard);
  co_await check_volume(machine.reader(), session, named);  // it may be new
  // Promised steps may still have to make the file, or to lock it.
  co_await check_free(machine.reader(), inode_lock(inode), false);
  co_return std::move(changing);
}

runtime::Task<Result<Buffer>> LeaseKeeper::set_lock(cluster::ShardRequest request) {
  const SetLock op = co_await wire::decode<SetLock>(request.body);
  const SessionId session = request.id.session;
  const bool takes = !op.unlock && !op.reclaim;
  Guard changing;
  QueuedLockReply refusal;
  for (std::set<SessionId> asked{session};;) {
    changing = co_await admit_lock(request.shard, session, op.inode);
    if (!takes) break;
    // Propose nothing while another lock is in the way.
    const Buffer test = wire::encode(TestLock{op.inode, op.lock});
    const Buffer tested = co_await service_.machine(request.shard)->query(TestLock::kKind, test);
    refusal = co_await wire::decode<QueuedLockReply>(tested);
    if (op.waits) join_lock_queue(*changing.led(), op, refusal);
    if (refusal.in_the_way.empty()) break;
    changing = Guard();
    if (op.waits ||
        !co_await finish_closes(request.shard, op.inode, refusal.in_the_way, &asked, kClosesFinishWithin))
      co_return wire::encode(refusal);
  }
  const LedPtr led = changing.led();
  if (takes && !refusal.ticket) co_await stand_back_for_turns(led, op);
  // Clients of NFS lock for reading without a word while they have a delegation. They tell when the lease
  // under which they got it is recalled.
  if (takes && op.lock.exclusive && is_held_by_gateway(*led, op.inode, session)) {
    Claims alone;
    alone.changes.push_back(op.inode);
    const Guard recalled = co_await admit(request.shard, session, std::move(alone));
  }
  if (led->over) co_return fail(Errc::not_leader, fmt::format("shard {} has another leader", request.shard));
  Result<Buffer> reply =
      co_await service_.propose(request.shard, request.kind, request.id, request.body).result();
  if (refusal.ticket) reply = end_lock_turn(*led, op, refusal.ticket, std::move(reply));
  // A lock that was made smaller or weaker may let others in too.
  lock_released(*led, op.inode);
  co_return reply;
}

// Gateways have no kernel that could delay a close.
bool LeaseKeeper::may_have_closes(const LedShard& led, SessionId holder) const {
  const auto heard = heard_.find(holder);
  return !led.over && led.attached.contains(holder) && heard != heard_.end() &&
         heard->second.silent_after >= kSessionSilent &&
         awake_for(last_heard(holder, heard->second)) < kHolderIsLate;
}

runtime::Task<void> LeaseKeeper::ask_to_finish_closes(LedPtr led, SessionId holder, InodeId inode,
                                                      runtime::Instant deadline) {
  while (may_have_closes(*led, holder) && env_.now() < deadline) {
    Result<net::Reply> answer = fail(Errc::unavailable);
    if (const std::shared_ptr<net::Channel> channel = heard_.at(holder).channel.lock())
      answer = co_await channel->call(FinishCloses::kMethod, wire::encode(FinishCloses{inode}), {},
                                      std::min<runtime::Duration>(1s, deadline - env_.now()));
    if (answer || answer.error().code == Errc::unsupported) co_return;
    if (answer.error().code != Errc::timed_out) co_await env_.executor().sleep(50ms);
  }
}

// One lock that is really held justifies the refusal. So this first asks one holder, and only then the rest.
runtime::Task<bool> LeaseKeeper::finish_closes(ShardId shard, InodeId inode, std::vector<FileLock> conflicts,
                                               std::set<SessionId>* asked, runtime::Duration timeout) {
  const LedPtr led = this->led(shard);
  if (led == nullptr || conflicts.empty() || asked->size() > 2 || CFS_MUTANT(lock_refused_without_asking))
    co_return false;
  const auto stays = [&](const FileLock& lock) {
    return asked->contains(lock.session) || !may_have_closes(*led, lock.session);
  };
  if (std::ranges::any_of(conflicts, stays)) co_return false;
  if (asked->size() == 1) conflicts.resize(1);
  std::vector<runtime::Task<void>> calls;
  for (const FileLock& lock : conflicts)
    if (asked->insert(lock.session).second)
      calls.push_back(ask_to_finish_closes(led, lock.session, inode, env_.now() + timeout));
  co_await runtime::join_all(env_.executor(), std::move(calls));
  co_return true;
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
