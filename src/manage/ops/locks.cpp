// Who holds file locks, and who waits for them. docs/top.md#locks
#include <ranges>

#include <fmt/format.h>

#include "manage/local/mounted_path.h"
#include "manage/operation.h"
#include "manage/ops/nouns.h"
#include "manage/reports/lock_report.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"

namespace claudefs::manage {
namespace {

// `directory`: empty, or a path that ends in a slash.
Reply find_locks(Context* context, meta::ListLocks filter, std::string directory) {
  (void)co_await with_fresh_map(context);
  LockReport report = co_await ask_locks(&context->env, &context->router, std::move(filter));
  std::erase_if(report.files,
                [&](const meta::LockedFile& file) { return !file.path.starts_with(directory); });
  if (report.omitted != 0)
    context->warn(fmt::format("{} more locks are not listed: name a volume or a file.\n", report.omitted));
  co_return locks_json(report);
}

Reply get_volume_locks(Context* context, Call call) {
  const std::string given = text_of(call, "path");
  std::string path;
  for (const auto component : std::views::split(given, '/'))
    if (!component.empty()) path += "/" + std::string(component.begin(), component.end());
  meta::ListLocks filter;
  filter.volumes.push_back(context->files->volume().id);
  if (path.empty()) co_return co_await find_locks(context, std::move(filter), "");
  const meta::Inode inode = co_await context->files->resolve(path);
  const bool is_directory = inode.type == client::FileType::directory;
  if (!is_directory) filter.inode = inode.id;
  co_return co_await find_locks(context, std::move(filter), is_directory ? path + "/" : "");
}

Reply get_locks(Context* context, Call call) {
  if (call.id.empty()) return find_locks(context, {}, "");
  return in_volume<get_volume_locks>(context, std::move(call));
}

Result<void> locate_locked_path(Console& console, Call& call) {
  const std::optional<std::string> path = call.text("path");
  if (!path || !call.id.empty()) return {};
  TRY_ASSIGN(const std::optional<MountedPath> mounted, PathLocator().locate(*path));
  if (!mounted)
    return fail(Errc::invalid_argument,
                fmt::format("{} is in no ClaudeFS mount of this machine: add --volume for a path in a volume",
                            printable_path(*path)));
  if (is_of_other_cluster(*mounted, console.cluster_file))
    return fail(Errc::invalid_argument,
                fmt::format("{} is not in the cluster of {}: name its file with --cluster",
                            printable_path(*path), console.cluster_file));
  call.id = mounted->volume;
  call.body["path"] = mounted->path;
  return {};
}

}  // namespace

void add_lock_operations(Table& table) {
  table.add(
      {.command = "locks",
       .route = {"GET /volumes/{volume}/locks", "listVolumeLocks", "LockPage"},
       .summary = "list who holds file locks and who waits for them",
       .access = {Role::admin, Tenants::own_volume, Audit::never},
       .arguments = {arg::text("path", "only this file, or the files below this directory"),
                     arg::text("--volume", "only this volume; the path is then one in it").as_subject()},
       .run = with_owner_names<get_locks>,
       .prepare = locate_locked_path,
       .text = [](const Json& items, const Call&) { return locks_text(items); }});
  table.add({.route = {"GET /locks", "listLocks", "LockPage"},
             .summary = "holders of file locks and their waiters, in all volumes",
             .access = {Role::admin, Tenants::refused, Audit::never},
             .run = with_owner_names<get_locks>});
}

}  // namespace claudefs::manage
