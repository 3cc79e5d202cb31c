#include "store/path_loss.h"

#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "base/mutant.h"
#include "runtime/direct_file.h"
#include "runtime/rounds.h"
#include "store/detail/log_files.h"

namespace claudefs::store {
namespace {

constexpr runtime::Duration kPathCheckInterval = std::chrono::seconds(1);

// A path that is no longer accessible may be covered by another mount.
runtime::Task<bool> has_left_its_path(runtime::File* original) {
  auto* const file = dynamic_cast<runtime::DirectFile*>(original);
  if (file == nullptr) co_return false;
  const Result<bool> is_there = co_await file->is_at_its_path();
  co_return is_there ? !*is_there : is_there.error().code == Errc::access_denied;
}

struct PathCheck {
  runtime::Task<std::optional<std::string>> find_lost_path() {
    if (co_await has_left_its_path(original.get())) co_return watched.path;
    if (co_await has_left_its_path(last_file.get()))
      if (is_required(last_name)) co_return watched.path + "/" + last_name;
    const std::vector<std::string> names = watched.required();
    if (names.empty()) co_return std::nullopt;
    const std::set<std::string> due{names.back(), names[round++ % names.size()]};
    for (const std::string& name : due) {
      std::string path = watched.path + "/" + name;
      auto opened = co_await disk->open(path, runtime::OpenMode::read_only);
      if (!opened && opened.error().code == Errc::not_found && is_required(name)) co_return path;
      if (!opened || watched.replaces_files || name != names.back() || name == last_name) continue;
      last_name = name;
      last_file = std::move(*opened);
    }
    co_return std::nullopt;
  }
  // The node itself may remove a file during the check.
  bool is_required(const std::string& name) const {
    return std::ranges::count(watched.required(), name) != 0;
  }

  runtime::Disk* disk;
  WatchedPath watched;
  std::unique_ptr<runtime::File> original;  // null in the simulator, which opens no directories
  std::string last_name;
  std::unique_ptr<runtime::File> last_file;
  u64 round = 0;
};

}  // namespace

WatchedPath directory_with_file(std::string directory, std::string name) {
  return {std::move(directory), [name = std::move(name)] { return std::vector(1, name); }};
}

WatchedPath log_directory(std::string directory, std::function<std::vector<LogFileInfo>()> files) {
  return {std::move(directory),
          [files = std::move(files)] {
            std::vector<std::string> names;
            for (const LogFileInfo& file : files()) names.push_back(detail::LogFiles::name_of(file.number));
            return names;
          },
          false};
}

runtime::Task<std::string> wait_for_path_loss(runtime::Env* env, std::vector<WatchedPath> paths) {
  std::vector<PathCheck> checks;
  for (WatchedPath& watched : paths) {
    auto opened = co_await env->disk().open(watched.path, runtime::OpenMode::read_only);
    checks.push_back({&env->disk(), std::move(watched), opened ? std::move(*opened) : nullptr});
  }
  for (;;) {
    co_await runtime::sleep_until_round(env->executor(), kPathCheckInterval);
    for (PathCheck& check : checks) {
      const std::optional<std::string> lost = co_await check.find_lost_path();
      if (lost && !CFS_MUTANT(store_misses_lost_directory))
        co_return fmt::format("has lost {}, which was removed, unmounted, replaced or made inaccessible",
                              *lost);
    }
  }
}

}  // namespace claudefs::store
