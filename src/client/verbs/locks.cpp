// Locks over all clients: docs/architecture/locks.md.
#include <algorithm>

#include "base/mutant.h"
#include "client/detail/files/lock_callbacks.h"
#include "client/detail/state.h"
#include "meta/nfs_locks.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kTryAgain = 1s;        // for a waiter that polls
constexpr runtime::Duration kLookAtCancel = 50ms;  // a signal ends a wait within that

// Then a waiter goes to the leader, which lists it and detects deadlocks: after so long as the first, or in
// all.
constexpr runtime::Duration kLocalWaitAsFirst = 100ms, kLocalWaitInAll = 1s;

constexpr runtime::Duration kReclaimAgain = 500ms;
// By then the servers know that the session of a client that died is over.
constexpr runtime::Duration kSessionOver = meta::kSessionSilent + 2s;
constexpr runtime::Duration kMetForgotten = 1min;

// A local waiter asks `locally_again`, and so for no slice: in that line it could not follow a recall to the
// leader's queue, and would lose its place.
enum class Asks : u8 { once, locally, locally_again, waits, reclaims };

// Returns the locks that are in the way. If there are none, the lock is held now.
Task<Result<meta::QueuedLockReply>> try_lock(State& state, HandleId handle, Lock lock, Asks asks) {
  Handle* found = co_await state.files.find_usable_handle(handle);
  const FilePtr file = found->file;
  state.files.note_lock(*file);
  state.note_name(*file);
  if ((asks == Asks::once || asks == Asks::locally) && state.slices.is_due(file->id()))
    co_await state.slices.acquire(file->id());
  // Linux does not wait for the answer to a close: the next program's request for the lock may come while the
  // closed handle still holds it. The release wakes a waiter anyway.
  if (asks != Asks::waits) (void)co_await finish_closes(&state, file);
  // Others may have locked it for reading without a word. They tell when the promise is taken back.
  std::optional<Promises::Change> alone;
  if (lock.exclusive) alone.emplace(co_await state.promises.change(file->id()));
  // If the program was killed during that wait, its handle is closed, and nobody would release the lock.
  found = co_await state.files.find_usable_handle(handle);
  meta::SetQueuedLock set;
  set.inode = file->id();
  set.waits = asks == Asks::waits;
  set.reclaim = asks == Asks::reclaims;
  set.identity = lock.identity;
  set.lock = file_lock(state.session.id(), lock);
  const SessionId session = state.session.id();
  // Note the owner before the request: a lock whose answer is lost must be released too.
  note_lock_owner(handle, *found, lock.owner, lock.flock);
  state.recorder.handle_changed(handle);
  const StoreAgain checked{.precondition = state.files.may_change(handle),
                           .only_local = asks == Asks::locally || asks == Asks::locally_again};
  ++file->locks.requested;
  Result<meta::QueuedLockReply> tried =
      co_await state.session.command(file->id().shard(), std::move(set), false, checked).result();
  if (tried || tried.error().code == Errc::locked) ++file->locks.answered;
  meta::QueuedLockReply reply = co_await std::move(tried);
  if (!state.session.is_current(session) && !state.session.replays())
    co_return fail(Errc::io_error, "the session expired while the lock was taken");
  if (!state.files.handles().contains(handle)) {
    // The program was killed, and its close may have reached the shard before this request.
    co_await release_lock(&state.session, file, lock.owner, lock.flock);
    co_return fail(Errc::stale, "the file was closed while the lock was taken");
  }
  if (reply.in_the_way.empty()) {
    file->locks.taken = true;
    note_lock_grant(state.files.handles().at(handle), lock, state.env.now());
  }
  co_return reply;
}

Task<Result<bool>> tell_waiting(State& state, u64 owner, std::vector<meta::LockOwner> holders) {
  meta::WaitForLock wait;
  wait.waiter = {state.session.id(), owner};
  wait.holders = std::move(holders);
  const meta::WaitForLockReply reply = co_await state.session.ask(ShardId{0}, std::move(wait));
  co_return reply.circle;
}

std::vector<meta::LockOwner> owners_of(const std::vector<meta::FileLock>& locks) {
  std::vector<meta::LockOwner> out;
  for (const meta::FileLock& lock : locks) out.push_back({lock.session, lock.owner});
  return out;
}

// Waits until it is the waiter's turn, or until `until`. Returns true if the wait was cancelled.
Task<bool> await_turn(State& state, HandleId handle, LockWaiters::WaiterPtr waiter, runtime::Instant until,
                      LockWait& wait) {
  if (CFS_MUTANT(client_misses_released_lock)) waiter->is_woken = false;
  while (!wait.cancelled() && !waiter->is_woken && state.env.now() < until &&
         state.files.find_usable_handle(handle) && !state.stopping.is_set())
    (void)co_await waiter->changed.wait_until(std::min(until, state.env.now() + kLookAtCancel));
  co_return wait.cancelled();
}

// A holder may upgrade its lock while others wait for it.
bool has_local_lock(const State& state, InodeId file, u64 owner) {
  const auto locks = state.held.delegated_locks(file);
  return locks && std::ranges::count(*locks, owner, &meta::FileLock::owner) != 0;
}

// Returns nothing if the request must go to the leader. It keeps its `place` until it has a ticket there.
Task<Result<std::optional<LockOutcome>>> wait_locally(State& state, HandleId handle, Lock lock,
                                                      LockWait& wait, LocalLockWaiters::Place* place) {
  const FilePtr file = co_await state.files.file_of(handle);
  LocalLockWaiters& waiters = file->locks.local_waiters;
  std::optional<runtime::Instant> deadline;
  for (;;) {
    const bool is_first = !waiters.is_behind(lock, *place) || has_local_lock(state, file->id(), lock.owner);
    if (is_first) {
      if (waiters.must_go_to_leader() || (deadline && state.env.now() >= *deadline)) co_return std::nullopt;
      const Asks asks = *place == nullptr ? Asks::locally : Asks::locally_again;
      const Result<meta::QueuedLockReply> local = co_await try_lock(state, handle, lock, asks).result();
      if (!local && local.error().code != Errc::locked) co_return fail(local.error());
      if (!local) co_return std::nullopt;
      if (local->in_the_way.empty()) co_return LockOutcome::held;
    }
    const runtime::Instant now = state.env.now();
    if (*place == nullptr) *place = waiters.join(lock);
    deadline = std::min(deadline.value_or(now + kLocalWaitInAll),
                        is_first ? now + kLocalWaitAsFirst : runtime::Instant::never());
    if (wait.cancelled()) co_return LockOutcome::interrupted;
    if (state.stopping.is_set()) co_return fail(Errc::cancelled, "the mount is ending");
    (void)co_await waiters.changed.wait_until(now + kLookAtCancel);
  }
}

Task<Result<LockOutcome>> wait_in_queue(State& state, HandleId handle, Lock lock,
                                        LockWaiters::WaiterPtr waiter, LockWait& wait,
                                        LocalLockWaiters::Place* place, bool* has_told) {
  for (;;) {
    waiter->is_woken = false;  // before the request: the turn may come while the reply is on its way
    const meta::QueuedLockReply reply = co_await try_lock(state, handle, lock, Asks::waits);
    place->reset();
    if (reply.in_the_way.empty()) co_return LockOutcome::held;
    if (state.stopping.is_set()) co_return fail(Errc::cancelled, "the mount is ending");
    if (reply.ticket) state.lock_waiters.note_queued(*waiter, reply.ticket);
    if (!lock.flock) {
      *has_told = true;
      const Result<bool> circle =
          co_await tell_waiting(state, lock.owner, owners_of(reply.in_the_way)).result();
      if (circle.value_or(false)) co_return LockOutcome::would_deadlock;
    }
    // The detection of deadlocks needs the present holders.
    const bool polls = !reply.ticket || !lock.flock;
    const runtime::Instant until = polls ? state.env.now() + kTryAgain : runtime::Instant::never();
    if (co_await await_turn(state, handle, waiter, until, wait)) co_return LockOutcome::interrupted;
  }
}

}  // namespace

Task<Result<std::optional<Lock>>> FileSystem::test_lock(HandleId handle, Lock lock) {
  State& state = *state_;
  const FilePtr file = co_await state.files.file_of(handle);
  (void)co_await finish_closes(&state, file);
  meta::TestLock test;
  test.inode = file->id();
  test.lock = file_lock(state.session.id(), lock);
  const meta::SetLockReply reply = co_await state.session.ask(file->id().shard(), std::move(test));
  if (reply.in_the_way.empty()) co_return std::nullopt;
  // The first by position, as on a local disk.
  const meta::FileLock& other = *std::ranges::min_element(reply.in_the_way, {}, &meta::FileLock::start);
  Lock out;
  out.owner = other.owner;
  out.flock = other.flock;
  out.exclusive = other.exclusive;
  out.start = other.start;
  out.end = other.end;
  out.pid =
      other.session == state.session.id() ? other.pid : 0;  // a process of another machine means nothing here
  co_return out;
}

Task<Result<bool>> FileSystem::set_lock(HandleId handle, Lock lock) {
  const FilePtr file = co_await state_->files.file_of(handle);
  co_await state_->slices.before_lock(file, lock);
  const bool is_held = (co_await try_lock(*state_, handle, lock, Asks::once)).in_the_way.empty();
  if (!is_held) state_->slices.after_refusal(*file);
  co_return is_held;
}

// Whoever is in the way may be the dead client that had the lock. That is waited for once, not for each lock.
Task<Result<bool>> FileSystem::reclaim_lock(HandleId handle, Lock lock) {
  State& state = *state_;
  const runtime::Instant began = state.env.now();
  for (;;) {
    auto tried = co_await try_lock(state, handle, lock, Asks::reclaims).result();
    if (!tried && tried.error().code == Errc::not_found) co_return false;
    const std::vector<meta::FileLock> others = (co_await std::move(tried)).in_the_way;
    if (others.empty()) co_return true;
    const runtime::Instant now = state.env.now();
    std::erase_if(state.met_in_reclaims, [&](const auto& met) { return now - met.second >= kMetForgotten; });
    const bool may_be_dead = std::ranges::all_of(others, [&](const meta::FileLock& other) {
      return now - state.met_in_reclaims.try_emplace(other.session, now).first->second < kSessionOver;
    });
    // With an identity, the shard names only the owner's own locks, which its previous gateway still holds.
    const bool waits = lock.identity != 0 ? now - began < meta::kReclaimTimeout : may_be_dead;
    if (!waits || co_await state.stopping.wait_until(now + kReclaimAgain)) co_return false;
  }
}

void FileSystem::set_lock_host(LockHost* host) { state_->lock_host = host; }

void FileSystem::leave_locks() {
  for (auto& [number, handle] : state_->files.handles()) (void)take_lock_owners(number, handle);
}

Task<Result<LockOutcome>> FileSystem::wait_for_lock(HandleId handle, Lock lock, LockWait& wait) {
  State& state = *state_;
  const FilePtr file = co_await state.files.file_of(handle);
  co_await state.slices.before_lock(file, lock);
  LocalLockWaiters::Place place;
  // Most locks are free, and a client that holds the file grants those itself.
  if (state.session.names() == NameSync::fast)
    if (const std::optional<LockOutcome> local = co_await wait_locally(state, handle, lock, wait, &place))
      co_return *local;
  const LockWaiters::WaiterPtr waiter = state.lock_waiters.begin(file->id(), lock);
  bool told = false;
  Result<LockOutcome> outcome =
      co_await wait_in_queue(state, handle, lock, waiter, wait, &place, &told).result();
  state.lock_waiters.end(waiter, outcome && *outcome == LockOutcome::held);
  // Tell it before the caller goes on, which may take other locks now and does not wait any more.
  if (told) (void)co_await tell_waiting(state, lock.owner, {}).result();
  co_return outcome;
}

Task<Result<void>> FileSystem::unlock(HandleId handle, Lock lock) {
  State& state = *state_;
  const FilePtr file = co_await state.files.file_of(handle);
  meta::SetLock set;
  set.inode = file->id();
  set.unlock = true;
  forget_lock_grants(*file, lock);
  set.lock = file_lock(state.session.id(), lock);
  const bool is_whole = set.lock.start == 0 && set.lock.end == INT64_MAX;
  const u64 answered = file->locks.answered;
  co_await state.session.command(file->id().shard(), std::move(set));
  // Then the close has nothing to release, unless a request for a lock has crossed this one.
  const bool reply_may_be_stale =
      file->locks.requested != answered && !CFS_MUTANT(lock_crossed_by_unlock_stays);
  if (const Result<Handle*> found = state.files.find_handle(handle);
      found && is_whole && !reply_may_be_stale) {
    forget_lock_owner(handle, **found, lock.owner, lock.flock);
    state.recorder.handle_changed(handle);
  }
  co_return Result<void>();
}

Task<Result<void>> FileSystem::unlock_all(HandleId handle, u64 owner) {
  State& state = *state_;
  const FilePtr file = co_await state.files.file_of(handle);
  const auto& owners = state.files.handles().at(handle).lock_owners;
  if (owners.size() > owners.count({owner, false})) file->locks.closed.insert(handle);
  if (!file->locks.taken) co_return Result<void>();
  bool any = false;
  auto& through = file->locks.taken_through;
  for (auto at = through.lower_bound({owner, HandleId{}}); at != through.end() && at->first == owner;) {
    if (const Result<Handle*> other = state.files.find_handle(at->second))
      any |= (*other)->lock_owners.erase({owner, false}) != 0;
    state.recorder.handle_changed(at->second);
    at = through.erase(at);
  }
  if (!any) co_return Result<void>();
  state.files.handles().at(handle).unlocking.emplace(owner, false);
  state.recorder.handle_changed(handle);
  co_await release_lock(&state.session, file, owner, false);
  if (const Result<Handle*> found = state.files.find_handle(handle))
    (*found)->unlocking.erase({owner, false});
  state.recorder.handle_changed(handle);
  co_return Result<void>();
}

}  // namespace claudefs::client
