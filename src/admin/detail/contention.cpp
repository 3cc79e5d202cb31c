#include "admin/detail/contention.h"

#include <fmt/format.h>

#include "admin/load_report.h"
#include "meta/directory_pages.h"

namespace claudefs::admin {
namespace {

runtime::Task<Result<meta::Inode>> committed_inode(cluster::Router& router, InodeId id) {
  co_return (co_await router.call(id.shard(), meta::GetAttributes(id))).inode;
}

runtime::Task<Result<std::string>> name_in_parent(cluster::Router& router, meta::Inode directory) {
  for (meta::DirectoryPages pages(router, directory.parent, false); !pages.at_end();)
    for (const auto& entry : co_await pages.next())
      if (entry.dentry.inode == directory.id) co_return entry.dentry.name;
  co_return fail(Errc::not_found);
}

runtime::Task<Result<std::string>> describe_inode(cluster::Router& router, std::string volume, InodeId id) {
  meta::Inode inode = co_await committed_inode(router, id);
  if (inode.type != meta::FileType::directory)
    co_return fmt::format("the file with inode {} in the volume {}", id.value, volume);
  if (meta::is_fragment(inode)) inode = co_await committed_inode(router, inode.parent);
  std::string path;
  while (inode.parent != InodeId{}) {
    path.insert(0, "/" + co_await name_in_parent(router, inode));
    inode = co_await committed_inode(router, inode.parent);
  }
  co_return fmt::format("the directory {} in the volume {}", path.empty() ? "/" : path, volume);
}

runtime::Task<void> deliver_description(runtime::Task<Result<std::string>> task,
                                        runtime::Promised<std::string>* out) {
  out->set((co_await std::move(task)).value_or(""));
}

}  // namespace

runtime::Task<std::string> describe_contention(runtime::Env& env, cluster::Router& router,
                                               std::vector<MountActivity> mounts) {
  std::map<std::pair<std::string, InodeId>, double> rates;
  for (const MountActivity& mount : mounts)
    if (mount.last_recalled != InodeId{})
      rates[{mount.volume, mount.last_recalled}] +=
          1000 * static_cast<double>(mount.lease_recalls) / static_cast<double>(mount.interval_ms);
  const auto worst = std::ranges::max_element(rates, {}, [](const auto& rate) { return rate.second; });
  if (worst == rates.end() || worst->second < kContendedRecallsPerSecond) co_return "";
  runtime::Promised<std::string> description(env.executor());
  runtime::Scope lookup(env.executor());
  lookup.spawn(
      deliver_description(describe_inode(router, worst->first.first, worst->first.second), &description));
  co_return (co_await description.wait_until(env.now() + std::chrono::seconds(1))).value_or("");
}

}  // namespace claudefs::admin
