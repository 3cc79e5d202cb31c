#include "access/s3/detail/name_cache.h"

#include <algorithm>

#include "access/s3/detail/context.h"
#include "access/s3/detail/text.h"
#include "runtime/compute.h"

namespace claudefs::access::s3 {
namespace {

constexpr u64 kNameCacheBytes = 512_MiB;
constexpr u64 kLargeDirectory = 4096;  // entries
constexpr i64 kSettledSeconds = 3;
constexpr i64 kAbandonedSeconds = 3600;

// A gateway that dies in the middle of replacing an object leaves this name behind.
Task<void> remove_if_abandoned(client::FileSystem& files, InodeId directory, std::string name, i64 now) {
  const Result<Inode> found = co_await files.lookup(directory, name);
  if (found && now - found->changed.seconds > kAbandonedSeconds)
    (void)co_await files.unlink(directory, name, Caller());
}

}  // namespace

NameCache::NameCache(runtime::Env& env) : env_(env), cache_(kNameCacheBytes) {
  for (int i = 0; i < 8; ++i) large_reads_.emplace_back(env.executor());
}

NameCache::Names NameCache::find(const Inode& directory, Freshness freshness) {
  const Names* found = cache_.find(directory.id);
  if (found == nullptr) return nullptr;
  const SortedNames& known = **found;
  const bool is_unchanged = known.was_settled && known.directory.changed == directory.changed &&
                            known.directory.size == directory.size && known.directory.born == directory.born;
  // To read a large directory again for each page, while it changes, would take quadratic time.
  const bool continues = known.directory.size > kLargeDirectory && freshness.listing < freshness.request &&
                         known.read_at >= freshness.listing;
  return is_unchanged || continues || known.read_at > freshness.request ? *found : nullptr;
}

Task<Result<NameCache::Names>> NameCache::get(client::FileSystem& files, Inode directory, bool is_mirror,
                                              Freshness freshness) {
  if (Names known = find(directory, freshness)) co_return known;
  runtime::Mutex::Guard turn;
  if (directory.size > kLargeDirectory) {
    turn = co_await large_reads_[directory.id.value % large_reads_.size()].lock();
    if (Names known = find(directory, freshness)) co_return known;
  }
  co_return co_await read(files, std::move(directory), is_mirror);
}

Task<Result<NameCache::Names>> NameCache::read(client::FileSystem& files, Inode directory, bool is_mirror) {
  const i64 now = seconds_of(env_.wall_now());
  const auto sorted = std::make_shared<SortedNames>(
      SortedNames{{}, directory, env_.now(), now - directory.changed.seconds > kSettledSeconds});
  path::Directory listing = co_await path::Directory::open(files, directory, Caller());
  u64 bytes = sizeof(SortedNames) + 128;
  for (;;) {
    std::vector<client::DirectoryEntry> entries = co_await listing.next(false);
    if (entries.empty()) break;
    entries_read_ += entries.size();
    for (client::DirectoryEntry& entry : entries) {
      if (entry.name.starts_with(path::kTemporaryPrefix))
        co_await remove_if_abandoned(files, directory.id, entry.name, now);
      if (entry.name.starts_with(kReservedPrefix)) continue;
      bytes += (sizeof(std::string) + entry.name.size() + 16) * (is_mirror ? 2 : 1);
      if (entry.type == FileType::directory) sorted->names.push_back(entry.name + "/");
      if (is_mirror || entry.type == FileType::regular || entry.type == FileType::symlink)
        sorted->names.push_back(std::move(entry.name));
    }
  }
  co_await runtime::compute(env_, 1, bytes, [sorted](std::size_t) { std::ranges::sort(sorted->names); });
  // Even the largest must stay, beside its parents.
  cache_.put(directory.id, sorted, std::min(bytes, kNameCacheBytes / 3));
  co_return sorted;
}

}  // namespace claudefs::access::s3
