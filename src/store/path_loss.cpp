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

// Returns the lost path, if any. `original` is null in the simulator, which opens no directories.
runtime::Task<std::optional<std::string>> find_lost_path(runtime::Env* env, const WatchedPath* watched,
                                                         runtime::File* original, u64 round) {
  if (auto* file = dynamic_cast<runtime::DirectFile*>(original)) {
    const Result<bool> is_there = co_await file->is_at_its_path();
    if (is_there && !*is_there) co_return watched->path;
  }
  const std::vector<std::string> names = watched->required();
  if (names.empty()) co_return std::nullopt;
  const std::set<std::string> due{names.back(), names[round % names.size()]};
  for (const std::string& name : due) {
    std::string path = watched->path + "/" + name;
    const auto opened = co_await env->disk().open(path, runtime::OpenMode::read_only);
    const bool is_missing = !opened && opened.error().code == Errc::not_found;
    // The node itself may have removed it meanwhile.
    if (is_missing && std::ranges::count(watched->required(), name) != 0) co_return path;
  }
  co_return std::nullopt;
}

}  // namespace

WatchedPath directory_with_file(std::string directory, std::string name) {
  return {std::move(directory), [name = std::move(name)] { return std::vector(1, name); }};
}

WatchedPath log_directory(std::string directory, std::function<std::vector<LogFileInfo>()> files) {
  return {std::move(directory), [files = std::move(files)] {
            std::vector<std::string> names;
            for (const LogFileInfo& file : files()) names.push_back(detail::LogFiles::name_of(file.number));
            return names;
          }};
}

runtime::Task<std::string> wait_for_path_loss(runtime::Env* env, std::vector<WatchedPath> paths) {
  std::vector<std::unique_ptr<runtime::File>> originals;
  for (const WatchedPath& watched : paths) {
    auto opened = co_await env->disk().open(watched.path, runtime::OpenMode::read_only);
    originals.push_back(opened ? std::move(*opened) : nullptr);
  }
  for (u64 round = 0;; ++round) {
    co_await runtime::sleep_until_round(env->executor(), kPathCheckInterval);
    for (std::size_t i = 0; i < paths.size() && !CFS_MUTANT(store_misses_lost_directory); ++i)
      if (const std::optional<std::string> lost =
              co_await find_lost_path(env, &paths[i], originals[i].get(), round))
        co_return fmt::format("has lost {}, which was removed, unmounted or replaced", *lost);
  }
}

}  // namespace claudefs::store
