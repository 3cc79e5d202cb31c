#include "store/directory_loss.h"

#include <fmt/format.h>

#include "base/mutant.h"
#include "runtime/direct_file.h"
#include "runtime/rounds.h"
#include "store/detail/superblock_format.h"

namespace claudefs::store {
namespace {

constexpr runtime::Duration kDirectoryCheckInterval = std::chrono::seconds(1);

runtime::Task<Result<std::unique_ptr<runtime::File>>> open_own_superblock(runtime::Env* env, std::string path,
                                                                          DeviceId device) {
  std::unique_ptr<runtime::File> file = co_await env->disk().open(path, runtime::OpenMode::read_only);
  Buffer bytes = Buffer::allocate(detail::kSuperblockBytesMax);
  const std::size_t length = co_await file->read_at(0, bytes.mutable_span());
  const Superblock found = co_await detail::parse_superblock(bytes.span().first(length));
  if (found.device != device) co_return fail(Errc::wrong_node);
  co_return std::move(file);
}

}  // namespace

// The superblock is read again only after it was replaced. Cached reads would distort the disk's latency.
runtime::Task<std::string> wait_for_directory_loss(runtime::Env* env, std::string directory,
                                                   DeviceId device) {
  const std::string path = directory + "/superblock";
  for (std::unique_ptr<runtime::File> known;;) {
    co_await runtime::sleep_until_round(env->executor(), kDirectoryCheckInterval);
    if (CFS_MUTANT(store_misses_lost_directory)) continue;
    if (auto* file = dynamic_cast<runtime::DirectFile*>(known.get())) {
      const Result<bool> is_there = co_await file->is_at_its_path();
      if (is_there && *is_there) continue;
    }
    Result<std::unique_ptr<runtime::File>> opened = co_await open_own_superblock(env, path, device);
    if (opened)
      known = std::move(*opened);
    else if (opened.error().code == Errc::wrong_node)
      co_return fmt::format("was replaced: {} belongs to another device", path);
    else if (opened.error().code == Errc::not_found || opened.error().code == Errc::not_directory)
      co_return fmt::format("was removed or unmounted: {} is missing", path);
  }
}

}  // namespace claudefs::store
