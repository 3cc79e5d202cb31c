#include "app/mount/cache_directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>

#include <fmt/format.h>

#include "app/process/process.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

constexpr u64 kStaysFree = 20;  // one part in so many of the disk

std::string lock_of(const CacheDirectory& directory) { return directory.file() + ".lock"; }

// Nothing: another process has the lock. The descriptor must stay open to keep it.
Result<std::optional<int>> lock(const CacheDirectory& directory) {
  const std::string path = lock_of(directory);
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (file < 0) return fail_errno(errno, "open " + path);
  if (::flock(file, LOCK_EX | LOCK_NB) == 0) return file;
  ::close(file);
  return std::nullopt;
}

// Who may write in the directory could put a link to another file in the place of ours.
Result<void> check_owner(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST)
    return fail_errno(errno, "make the directory " + path);
  struct stat about{};
  if (::stat(path.c_str(), &about) != 0) return fail_errno(errno, "look at " + path);
  if (!S_ISDIR(about.st_mode)) return fail(Errc::not_directory, path + " is no directory");
  if (about.st_uid == ::geteuid() && (about.st_mode & (S_IWGRP | S_IWOTH)) == 0) return {};
  return fail(
      Errc::not_permitted,
      fmt::format("other users may write in {0}: give a directory of its own, such as {0}/claudefs", path));
}

// What is free, and what the cache has already, without the part that stays free.
Result<u64> room_for(const CacheDirectory& directory) {
  struct statvfs disk{};
  if (::statvfs(directory.path.c_str(), &disk) != 0)
    return fail_errno(errno, "get the free space of " + directory.path);
  struct stat present{};
  if (::stat(directory.file().c_str(), &present) != 0) present = {};
  const u64 free = u64{disk.f_bavail} * disk.f_frsize + static_cast<u64>(present.st_blocks) * 512;
  return free - std::min(free, u64{disk.f_blocks} * disk.f_frsize / kStaysFree);
}

Result<void> prepare(CacheDirectory& directory, u64 wanted) {
  TRY(check_owner(directory.path));
  TRY_ASSIGN(const u64 room, room_for(directory));
  const u64 bytes = std::min(room, wanted == 0 ? kDiskCacheUsual : wanted);
  if (bytes < kDiskCacheLeast)
    return fail(Errc::no_space, fmt::format("{} has room for {} only", directory.path, format_size(room)));
  TRY_ASSIGN(const std::optional<int> held, lock(directory));
  if (held)
    ::close(*held);
  else
    directory.warning =
        fmt::format("{} is the cache of another mount (pid {}); this one takes it when that has ended",
                    directory.path, read_file(lock_of(directory)).value_or("unknown"));
  if (bytes < wanted && held)
    directory.warning = fmt::format("the cache in {} gets {}, not {}: the disk has no more room",
                                    directory.path, format_size(bytes), format_size(wanted));
  directory.bytes = bytes;
  return {};
}

}  // namespace

CacheDirectory prepare_cache_directory(const std::string& path, u64 bytes) {
  CacheDirectory out{.path = path};
  const Result<void> done = prepare(out, bytes);
  if (!done) out.warning = "there is no disk cache: " + done.error().text;
  return out;
}

Result<bool> lock_cache_for_life(const CacheDirectory& directory) {
  TRY_ASSIGN(const std::optional<int> held, lock(directory));
  if (!held) return false;
  const std::string own = std::to_string(::getpid());
  if (::ftruncate(*held, 0) == 0) (void)!::pwrite(*held, own.data(), own.size(), 0);
  return true;
}

}  // namespace claudefs::app
