// Passes a file's write lease and locks from client to client, in order: docs/architecture/locks.md#slices.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/lock_table.h"
#include "meta/detail/locks.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kMaxWaitForSlice = 1s;  // less than a router's limit for one attempt
constexpr runtime::Duration kPollLocksEvery = 1ms;

std::shared_ptr<SliceLine> slice_line_of(const LedPtr& led, InodeId inode, runtime::Executor& executor) {
  if (std::shared_ptr<SliceLine> line = led->slice_lines[inode].lock()) return line;
  std::shared_ptr<SliceLine> line(new SliceLine(executor), [led, inode](const SliceLine* unused) {
    led->slice_lines.erase(inode);
    delete unused;
  });
  led->slice_lines[inode] = line;
  return line;
}

}  // namespace

bool LeaseKeeper::is_alone_with_locks(const LedShard& led, SessionId session, InodeId inode) const {
  if (led.lock_queues.contains(inode) && !CFS_MUTANT(lock_slice_passes_queue)) return false;
  const LockTable table = load_lock_table(service_.machine(led.shard)->reader(), inode);
  return std::ranges::all_of(table.locks,
                             [session](const FileLock& lock) { return lock.session == session; });
}

std::vector<FileLock> LeaseKeeper::locks_to_delegate(const LedShard& led, SessionId session,
                                                     InodeId inode) const {
  const ReadContext& state = service_.machine(led.shard)->reader();
  if (CFS_MUTANT(lock_slice_hides_locks)) return {};
  // Promised steps may take or release locks.
  const bool is_known = led.table.mode_of(inode, session) == LeaseMode::write &&
                        check_free(state, inode_lock(inode), false).has_value();
  if (!is_known || !is_alone_with_locks(led, session, inode)) return {FileLock()};
  return load_lock_table(state, inode).locks;
}

runtime::Task<Result<LeaseKeeper::Guard>> LeaseKeeper::admit_slice(LedPtr led, SessionId session,
                                                                   InodeId inode) {
  const auto is_free = [&] {
    return is_alone_with_locks(*led, session, inode) && !led->table.changed_by_others(inode, session);
  };
  const runtime::Instant limit = env_.now() + kMaxWaitForSlice;
  runtime::Instant deadline{};
  std::size_t fewest_waiters = SIZE_MAX;
  while (!led->over) {
    // The rows may lack the unlocks of a client that has the write lease.
    if (is_free() || led->table.has_writer(inode)) {
      Claims claims;
      claims.changes.push_back(inode);
      Guard guard = co_await admit(led->shard, session, std::move(claims));
      if (guard.led() == led && is_free()) co_return std::move(guard);
    }
    // The queue drains as its clients join the line.
    const auto queue = led->lock_queues.find(inode);
    const std::size_t waiters = queue == led->lock_queues.end() ? 0 : queue->second.waiters().size();
    if (waiters < fewest_waiters) deadline = std::min(limit, env_.now() + kMaxSlice);
    fewest_waiters = std::min(fewest_waiters, waiters);
    if (env_.now() >= deadline) break;
    co_await env_.executor().sleep(kPollLocksEvery);
  }
  co_return Guard();
}

runtime::Task<Result<Buffer>> LeaseKeeper::acquire_slice(ShardId shard, SessionId session,
                                                         AcquireLockLease op, cluster::LeaseGrants* grants) {
  const LedPtr led = this->led(shard);
  if (led == nullptr) co_return fail(Errc::not_leader);
  // The first in line would wait for this session's locks.
  const auto is_own = [session](const FileLock& lock) { return lock.session == session; };
  if (std::ranges::none_of(load_lock_table(service_.machine(shard)->reader(), op.inode).locks, is_own)) {
    const std::shared_ptr<SliceLine> line = slice_line_of(led, op.inode, env_.executor());
    const runtime::Instant deadline = env_.now() + kMaxWaitForSlice;
    const u64 refusals = line->refusals;
    const runtime::Mutex::Guard first = co_await line->first.lock();
    if (line->refusals == refusals && env_.now() < deadline) {
      const Guard guard = co_await admit_slice(led, session, op.inode);
      if (guard.led() != nullptr) {
        CFS_PROBE(meta_slice_granted, "a client gets a slice of a file that several lock");
        co_return answer_acquire(*led, session, op, grants);
      }
      ++line->refusals;
    }
  }
  CFS_PROBE(meta_slice_refused, "a file's locks are held for too long for slices");
  op.write = false;
  Claims claims;
  claims.reads.push_back(op.inode);
  const Guard guard = co_await admit(shard, session, std::move(claims));
  co_return answer_acquire(*guard.led(), session, op, grants);
}

}  // namespace claudefs::meta
