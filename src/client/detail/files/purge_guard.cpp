#include "client/detail/files/purge_guard.h"

#include "base/mutant.h"

namespace claudefs::client {

Task<void> PurgeGuard::hold_open(ShardId shard, std::vector<InodeId> inodes) {
  meta::HoldOpen hold;
  hold.session = session_.id();
  hold.inodes = std::move(inodes);
  const meta::HoldOpen told = hold;
  // If this fails, tell_all_now_and_then() repeats it long before the shard forgets.
  const Result<meta::Nothing> done = co_await session_.ask(shard, std::move(hold)).result();
  if (!done || told.session != session_.id()) co_return;
  for (const InodeId inode : told.inodes)
    if (const FilePtr file = files_.find(inode)) file->told_open = file->handles != 0;
}

Task<void> PurgeGuard::tell(InodeId inode) {
  const FilePtr file = files_.find(inode);
  if (file == nullptr || file->handles == 0 || file->told_open || is_in_snapshot(inode)) co_return;
  // A file without a name is purged without a recall, so a lease on it does not help.
  if (leases_.granted(inode) != LeaseMode::none && file->attributes.nlink != 0) co_return;
  if (!CFS_MUTANT(open_file_not_told)) co_await hold_open(inode.shard(), std::vector<InodeId>(1, inode));
}

void PurgeGuard::tell_all() {
  std::map<ShardId, std::vector<InodeId>> open;
  for (const auto& [inode, file] : files_.all())
    if (file->handles != 0) open[inode.shard()].push_back(inode);
  for (auto& [shard, inodes] : open) common_.scope.spawn(hold_open(shard, std::move(inodes)));
}

Task<void> PurgeGuard::tell_all_now_and_then() {
  while (!co_await common_.stopping.wait_until(common_.env.now() + common_.options.hold_interval)) tell_all();
}

Task<SessionId> PurgeGuard::holder_of(Names* names, InodeId parent, std::string name) {
  if (files_.handles().empty()) co_return SessionId{};
  const FilePtr file = files_.find(co_await names->last_known(parent, std::move(name)));
  co_return file != nullptr && file->handles != 0 ? session_.id() : SessionId{};
}

}  // namespace claudefs::client
