#include "client/detail/files/lock_waiters.h"

#include <algorithm>

#include "base/mutant.h"
#include "client/detail/files/file_locks.h"

namespace claudefs::client {
namespace {

Task<Result<net::Reply>> acknowledge_turn() { co_return net::Reply{wire::encode(net::Empty{}), {}}; }

}  // namespace

LockWaiters::LockWaiters(Common common, net::MethodTable* pushes, ClusterSession& session)
    : common_(common), session_(session) {
  if (pushes == nullptr) return;
  pushes->add(meta::LockTurn::kMethod, [this](net::Request request) {
    const meta::LockTurn turn = wire::decode<meta::LockTurn>(request.body).value_or(meta::LockTurn());
    if (const auto file = files_.find(turn.inode); file != files_.end()) wake(*file->second, turn.locks);
    return acknowledge_turn();
  });
}

LockWaiters::WaiterPtr LockWaiters::begin(InodeId inode, const Lock& lock) {
  runtime::Executor& executor = common_.env.executor();
  FileWaits& file = files_[inode];
  if (file == nullptr) file = std::make_shared<File>(executor);
  const WaiterPtr waiter(
      new Waiter{inode, file_lock({}, lock), executor.now(), runtime::Condition(executor)});
  std::erase(file->left, waiter->lock);  // or the leader would drop the new wait
  file->waiters.push_back(waiter);
  return waiter;
}

void LockWaiters::note_queued(Waiter& waiter, meta::LockTicket ticket) {
  if (!waiter.ticket || ticket < waiter.ticket) waiter.ticket = ticket;
  const FileWaits file = files_.at(waiter.inode);
  if (common_.scope.accepting() && !std::exchange(file->is_kept, true))
    common_.scope.spawn(keep_places(waiter.inode, file));
}

void LockWaiters::end(const WaiterPtr& waiter, bool is_held) {
  const FileWaits file = files_.at(waiter->inode);
  std::erase_if(file->waiters, [&](const auto& each) { return each.expired() || each.lock() == waiter; });
  // A renewal that is under way may restore the place of a waiter that has got its lock.
  if (waiter->ticket && (!is_held || file->sending != 0)) file->left.push_back(waiter->lock);
  if (file->waiters.empty() || !file->left.empty()) file->changed.notify_all();
  if (file->waiters.empty() && !file->is_kept) files_.erase(waiter->inode);
}

LockWaiters::WaiterPtr LockWaiters::find(InodeId inode, meta::FileLock lock) const {
  const auto file = files_.find(inode);
  if (file == files_.end()) return nullptr;
  lock.session = {};
  for (const auto& each : file->second->waiters)
    if (WaiterPtr waiter = each.lock(); waiter != nullptr && waiter->lock == lock) return waiter;
  return nullptr;
}

void LockWaiters::wake(const File& file, std::vector<meta::FileLock> locks) {
  for (meta::FileLock& lock : locks) lock.session = {};
  if (CFS_MUTANT(lock_turn_wakes_all)) locks.clear();
  for (const auto& each : file.waiters) {
    const WaiterPtr waiter = each.lock();
    if (waiter == nullptr || (!locks.empty() && std::ranges::count(locks, waiter->lock) == 0)) continue;
    waiter->is_woken = true;
    waiter->changed.notify_all();
  }
}

void LockWaiters::wake_all() {
  for (const auto& [inode, file] : files_) wake(*file, {});
}

Task<void> LockWaiters::keep_places(InodeId inode, FileWaits file) {
  while (!common_.stopping.is_set()) {
    std::erase_if(file->waiters, [](const auto& each) { return each.expired(); });
    if (file->waiters.empty() && file->left.empty()) break;
    bool is_due = !file->left.empty();
    if (!is_due) is_due = !co_await file->changed.wait_until(common_.env.now() + meta::kLockPlaceRenewed);
    if (is_due) co_await send_places(inode, file);
  }
  file->is_kept = false;
  if (file->waiters.empty()) files_.erase(inode);
}

Task<void> LockWaiters::send_places(InodeId inode, FileWaits file) {
  meta::KeepLockPlaces op{.inode = inode, .left = std::exchange(file->left, {})};
  for (const auto& each : file->waiters)
    if (const WaiterPtr waiter = each.lock(); waiter != nullptr && waiter->ticket)
      op.places.push_back({waiter->lock, waiter->ticket});
  if (op.places.empty() && op.left.empty()) co_return;
  ++file->sending;
  const Result<Buffer> body =
      co_await session_.send_to_servers(inode.shard(), op.kKind, {}, wire::encode(op));
  --file->sending;
  using Reply = meta::KeepLockPlaces::Reply;
  const Result<Reply> reply = body ? wire::decode<Reply>(*body) : fail(body.error());
  // After an error each waiter asks for itself, and so learns the cause.
  if (!reply)
    wake(*file, {});
  else if (!reply->turns.empty())
    wake(*file, reply->turns);
}

Task<void> LockWaiters::restore_places(ShardId shard) {
  std::vector<Task<void>> requests;
  for (const auto& [inode, file] : files_)
    if (inode.shard() == shard && !CFS_MUTANT(lock_places_end_with_leader))
      requests.push_back(send_places(inode, file));
  if (!requests.empty()) co_await runtime::join_all(common_.env.executor(), std::move(requests));
}

}  // namespace claudefs::client
