#include "client/detail/leases/lease_slices.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kLocksRemembered = 5s;
constexpr u32 kSlicesPerExclusiveLock = 4;  // so that a mount that only reads soon shares the file again
// SQLite has no lock between its statements, nor before it closes the file.
constexpr runtime::Duration kIdleInTransaction = 20ms, kIdleAfterTransaction = 5ms;
constexpr u64 kSmallFile = 64_KiB;
constexpr i64 kRecentChangeSeconds = 10;

}  // namespace

LeaseSlices::Shared LeaseSlices::find(InodeId inode) const {
  const auto at = known_.find(inode);
  return at == known_.end() ? nullptr : at->second;
}

LeaseSlices::Shared LeaseSlices::find_or_add(InodeId inode) {
  if (Shared known = find(inode)) return known;
  if (known_.size() >= prune_at_) {
    std::erase_if(known_, [now = common_.env.now()](const auto& each) {
      const File& file = *each.second;
      return each.second.use_count() == 1 &&
             std::max({file.exclusive_until, file.brief_until, file.not_before}) < now;
    });
    prune_at_ = 2 * known_.size() + 256;
  }
  return known_[inode] = std::make_shared<File>(common_.env.executor());
}

bool LeaseSlices::is_in_turns(const File& file) const {
  return common_.env.now() < std::min(file.exclusive_until, file.brief_until);
}

bool LeaseSlices::wants_slice(const File& file, InodeId inode) const {
  return is_in_turns(file) && common_.env.now() >= file.not_before &&
         file.requests_left + file.requests != 0 && !leases_.is_leaving(inode) &&
         !held_.delegated_locks(inode);
}

bool LeaseSlices::has_locks_at_shard(InodeId inode) const {
  const FilePtr open = files_.find(inode);
  return open != nullptr && !open->locks.grants.empty() && leases_.granted(inode) != LeaseMode::write;
}

// Other clients' slices would wait for the locks that programs here have got from the shard.
bool LeaseSlices::is_due(InodeId inode) const {
  const Shared file = find(inode);
  return file != nullptr && wants_slice(*file, inode) && !has_locks_at_shard(inode);
}

Task<void> LeaseSlices::acquire(InodeId inode) {
  const Shared file = find_or_add(inode);
  const bool is_first = file->requests++ == 0;
  if (is_first && file->requests_left != 0) --file->requests_left;
  const FilePtr open = files_.find(inode);
  while (open != nullptr && open->locks.releasing != 0) co_await open->locks.released.wait();
  const auto has_lease = [&] { return leases_.granted(inode) == LeaseMode::write; };
  bool got = false;
  if (!has_lease() || open == nullptr || open->locks.grants.empty()) {
    if (is_first) file->has_old_lease = has_lease();
    got = co_await held_.acquire_slice(inode, Delegations::Slice::in_line);
    file->has_old_lease = false;
  }
  // A change by this client may have crossed the request.
  if (!got && has_lease()) got = co_await held_.acquire_slice(inode, Delegations::Slice::at_once);
  --file->requests;
  file->idle_at = common_.env.now() + kIdleInTransaction;
  file->changed.notify_all();
  if (got)
    file->backoff.reset();
  else if (is_first)
    file->not_before = common_.env.now() + file->backoff.next();
}

// A slice would cost the readers of a large file their pages, unless they lose them anyway.
void LeaseSlices::note_writer(const OpenFile& open) {
  const Shared file = find(open.id());
  const Inode now = files_.visible(open);
  const bool is_changing =
      now.modified.seconds + kRecentChangeSeconds > session_.server_clock().now().seconds;
  if (file == nullptr || (now.size > kSmallFile && !is_changing) || !Delegations::can_be_held(now)) return;
  file->exclusive_until = common_.env.now() + kLocksRemembered;
  file->requests_left = kSlicesPerExclusiveLock;
}

Task<void> LeaseSlices::before_lock(FilePtr open, Lock lock) {
  if (session_.names() != NameSync::fast) co_return;
  const Shared file = find_or_add(open->id());
  if (lock.exclusive) note_writer(*open);
  if (file->recalls != 0 && file->had_exclusive) co_await await_recall(file, open->id(), lock.owner);
  if (wants_slice(*file, open->id())) co_await await_unlocks(file, open, lock.owner);
}

// The next transaction comes after those of the clients that wait.
Task<void> LeaseSlices::await_recall(Shared file, InodeId inode, u64 owner) {
  const std::optional<std::vector<meta::FileLock>> locks = held_.delegated_locks(inode);
  if (!locks || std::ranges::count(*locks, owner, &meta::FileLock::owner) != 0) co_return;
  if (CFS_MUTANT(lock_slice_serves_newcomers)) co_return;
  ++file->deferred;
  file->changed.notify_all();
  const runtime::Instant deadline = common_.env.now() + 2 * meta::kMaxSlice;
  while (file->recalls != 0 && common_.env.now() < deadline)
    (void)co_await file->changed.wait_until(deadline);
  --file->deferred;
}

// Programs whose locks overlap in time would keep this client from ever asking for a slice.
Task<void> LeaseSlices::await_unlocks(Shared file, FilePtr open, u64 owner) {
  const auto own = open->locks.grants.lower_bound({owner, false, 0});
  if (own != open->locks.grants.end() && std::get<0>(own->first) == owner) co_return;
  const runtime::Instant deadline = common_.env.now() + meta::kMaxSlice;
  while (wants_slice(*file, open->id()) && has_locks_at_shard(open->id()))
    if (!co_await file->changed.wait_until(deadline))
      if (common_.env.now() >= file->not_before) file->not_before = common_.env.now() + file->backoff.next();
}

void LeaseSlices::after_lock(const meta::SetLock& done) {
  const Shared file = find(done.inode);
  if (file == nullptr) return;
  const runtime::Instant now = common_.env.now();
  if (std::exchange(file->has_grant, !done.unlock) && done.unlock) file->brief_until = now + kLocksRemembered;
  const std::optional<std::vector<meta::FileLock>> locks = held_.delegated_locks(done.inode);
  file->had_exclusive |= locks && !done.unlock && done.lock.exclusive;
  if (!locks || locks->empty())
    file->locked_since.reset();
  else if (!file->locked_since)
    file->locked_since = now;
  file->idle_at = now + (file->had_exclusive ? kIdleAfterTransaction : kIdleInTransaction);
  file->changed.notify_all();
}

void LeaseSlices::after_close(InodeId inode) {
  const Shared file = find(inode);
  const FilePtr open = files_.find(inode);
  if (file == nullptr || !file->had_exclusive || (open != nullptr && open->handles != 0)) return;
  file->idle_at = {};
  file->changed.notify_all();
}

runtime::Instant LeaseSlices::end_of_slice(const File& file, const meta::RecallWithMode& recall) const {
  if (file.requests != 0) return file.has_old_lease ? runtime::Instant() : runtime::Instant::never();
  if (leases_.granted(recall.inode) != LeaseMode::write || !session_.is_current(recall.session)) return {};
  if (file.locked_since) return *file.locked_since + meta::kMaxSlice;
  const FilePtr open = files_.find(recall.inode);
  const bool has_waiters = open != nullptr && !open->locks.local_waiters.empty();
  return file.deferred != 0 && !has_waiters ? runtime::Instant() : file.idle_at;
}

Task<std::shared_ptr<void>> LeaseSlices::await_end(meta::RecallWithMode recall) {
  const Shared file = find(recall.inode);
  if (file == nullptr || !recall.is_write) co_return nullptr;
  ++file->recalls;
  std::shared_ptr<void> ending(file.get(), [file](void*) {
    if (--file->recalls != 0) return;
    file->had_exclusive = file->has_old_lease = false;
    file->locked_since.reset();
    file->changed.notify_all();
  });
  if (recall.by_servers || !is_in_turns(*file) || CFS_MUTANT(lock_slice_ends_at_once)) co_return ending;
  const runtime::Instant deadline = common_.env.now() + meta::kMaxSlice;
  while (!common_.stopping.is_set()) {
    const runtime::Instant end = std::min(deadline, end_of_slice(*file, recall));
    if (common_.env.now() >= end) break;
    CFS_PROBE(client_recall_put_off, "a recall waits for the end of a transaction");
    (void)co_await file->changed.wait_until(end);
  }
  co_return ending;
}

}  // namespace claudefs::client
