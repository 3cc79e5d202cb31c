#include "manage/local/mount_location.h"

#include "client/directory_paths.h"
#include "client/snapshot_inode.h"

namespace claudefs::manage {

runtime::Task<Result<MountLocation>> answer_location(client::FileSystem& files,
                                                     std::optional<net::ClusterId> cluster,
                                                     client::Caller caller, LocateQuestion question) {
  MountLocation out{files.volume().name, cluster, {}};
  if (!cluster || question.inode == InodeId{} || client::is_in_snapshot(question.inode)) co_return out;
  Result<client::Inode> found = co_await files.resolve(question.path).result();
  if (found && found->id == question.inode) co_return out;
  co_await files.flush_all();
  client::DirectoryPaths paths(files);
  const Result<std::string> path = co_await paths.path_of(question.inode).result();
  if (!path && is_retryable(path.error().code)) co_return fail(path.error());
  if (path && *path == question.path) co_return out;
  // Anybody can ask about any inode, so the answer names only what the caller may look up.
  if (path) found = co_await files.resolve(*path, std::move(caller)).result();
  if (!path || !found)
    co_return fail(Errc::stale, "what this bind mount shows was removed or moved; use a mount of the volume");
  out.path = *path;
  co_return out;
}

}  // namespace claudefs::manage
