#include "client/detail/files/purge_guard.h"

#include "base/mutant.h"

namespace claudefs::client {

constexpr runtime::Duration kCloseAwaitedFor = std::chrono::seconds(1);

bool PurgeGuard::is_open(InodeId inode) const {
  const FilePtr file = files_.find(inode);
  return file != nullptr && file->handles != 0;
}

bool PurgeGuard::has_writers(InodeId inode) const {
  const FilePtr file = files_.find(inode);
  return file != nullptr && file->writers != 0 && !abandoned_.contains(inode);
}

void PurgeGuard::abandon_writers() {
  for (const auto& [inode, file] : files_.all())
    if (file->writers != 0) abandoned_.insert(inode);
  if (common_.scope.accepting()) tell_all();
}

Task<void> PurgeGuard::report(ShardId shard, std::vector<InodeId> inodes) {
  meta::HoldOpen hold{.session = session_.id(), .opens = files_.last_handle()};
  hold.writing.emplace();
  for (const InodeId inode : inodes) {
    if (has_writers(inode))
      hold.writing->push_back(*reported_writing_.insert(inode).first);
    else
      reported_writing_.erase(inode);
    if (is_open(inode)) {
      reported_.try_emplace(inode, hold.opens);
      hold.inodes.push_back(inode);
    } else if (reported_.erase(inode) != 0) {
      hold.released.push_back(inode);
    }
  }
  if (hold.inodes.empty() && hold.released.empty()) co_return;
  // If this fails, tell_all_now_and_then() repeats it long before the shard forgets.
  const Result<meta::Nothing> done = co_await session_.ask(shard, hold).result();
  if (!done || !session_.is_current(hold.session)) co_return;
  const std::set<InodeId> writing(hold.writing->begin(), hold.writing->end());
  for (const InodeId inode : hold.inodes) {
    if (has_writers(inode) && !writing.contains(inode)) continue;  // opened for writing meanwhile
    const auto first = reported_.find(inode);
    const bool is_withdrawn = first == reported_.end() || first->second > hold.opens;
    if (!is_withdrawn && is_open(inode)) files_.find(inode)->told_open = true;
  }
}

void PurgeGuard::report_later(Pending& pending, InodeId inode) {
  if (!common_.scope.accepting()) return;
  const bool is_first = pending.inodes.empty();
  pending.inodes.insert(inode);
  if (is_first) common_.scope.spawn(report_pending(&pending));
}

Task<void> PurgeGuard::report_pending(Pending* pending) {
  co_await common_.env.executor().yield();
  if (co_await common_.stopping.wait_until(common_.env.now() + pending->delay)) co_return;
  std::map<ShardId, std::vector<InodeId>> by_shard;
  for (const InodeId inode : std::exchange(pending->inodes, {})) by_shard[inode.shard()].push_back(inode);
  for (auto& [shard, inodes] : by_shard) common_.scope.spawn(report(shard, std::move(inodes)));
}

void PurgeGuard::end_close(InodeId inode) {
  closing_.erase(closing_.find(inode));
  closed_.notify_all();
  if (!is_open(inode)) abandoned_.erase(inode);
  if ((reported_.contains(inode) && !is_open(inode)) ||
      (reported_writing_.contains(inode) && !has_writers(inode)))
    report_later(after_close_, inode);
}

Task<void> PurgeGuard::tell(InodeId inode) {
  const FilePtr file = files_.find(inode);
  if (file == nullptr || file->handles == 0 || file->told_open || is_in_snapshot(inode)) co_return;
  // A file without a name is purged without a recall, so a lease on it does not help.
  if (leases_.granted(inode) != LeaseMode::none && file->attributes.nlink != 0) co_return;
  if (!CFS_MUTANT(open_file_not_told)) co_await report(inode.shard(), std::vector<InodeId>(1, inode));
}

void PurgeGuard::tell_all() {
  std::map<ShardId, std::vector<InodeId>> open;
  for (const auto& [inode, file] : files_.all())
    if (file->handles != 0) open[inode.shard()].push_back(inode);
  for (auto& [shard, inodes] : open) common_.scope.spawn(report(shard, std::move(inodes)));
}

Task<void> PurgeGuard::report_open_files() {
  std::map<ShardId, std::vector<InodeId>> untold;
  for (const auto& [inode, file] : files_.all())
    if (file->handles != 0 && !file->told_open && !is_in_snapshot(inode))
      untold[inode.shard()].push_back(inode);
  std::vector<Task<void>> reports;
  for (auto& [shard, inodes] : untold) reports.push_back(report(shard, std::move(inodes)));
  co_await runtime::join_all(common_.env.executor(), std::move(reports));
}

Task<void> PurgeGuard::tell_all_now_and_then() {
  while (!co_await common_.stopping.wait_until(common_.env.now() + common_.options.hold_interval)) tell_all();
}

Task<SessionId> PurgeGuard::holder_of(Names* names, InodeId parent, std::string name,
                                      std::shared_ptr<void>* removal) {
  if (files_.handles().empty()) co_return SessionId{};
  const InodeId inode = co_await names->last_known(parent, std::move(name));
  // close() returns before its release is done, and a file that is unlinked while open stays for 30 s.
  const runtime::Instant deadline = common_.env.now() + kCloseAwaitedFor;
  while (closing_.contains(inode))
    if (!co_await closed_.wait_until(deadline)) break;
  if (const FilePtr file = files_.find(inode)) {
    if (*removal = file->removal.lock(); *removal == nullptr)
      file->removal = *removal = std::make_shared<bool>();
    common_.recorder.file_changed(inode);
  }
  if (!is_open(inode)) co_return SessionId{};
  report_later(after_unlink_, inode);
  co_return session_.id();
}

}  // namespace claudefs::client
