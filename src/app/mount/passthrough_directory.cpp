#include "app/mount/passthrough_directory.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>

#include <fmt/format.h>

namespace claudefs::app {
namespace {

// Linux 6.9; the headers of the build machine may lack them.
struct FuseBackingMap {
  int descriptor = -1;
  u32 flags = 0;
  u64 padding = 0;
};
constexpr unsigned long kFuseBackingOpen = _IOW(229, 1, FuseBackingMap);
constexpr unsigned long kFuseBackingClose = _IOW(229, 2, u32);

Result<void> check_and_lock_directory(int directory, const std::string& path, const std::string& own) {
  struct stat parent{}, about{};
  if (::fstat(directory, &about) != 0 || ::fstatat(directory, "..", &parent, 0) != 0)
    return fail_errno(errno, "open " + own);
  if (struct statfs kind{}; ::fstatfs(directory, &kind) == 0)
    for (const u32 remote : std::initializer_list<u32>{FUSE_SUPER_MAGIC, NFS_SUPER_MAGIC, CIFS_SUPER_MAGIC,
                                                       SMB2_SUPER_MAGIC, CEPH_SUPER_MAGIC})
      if (static_cast<u32>(kind.f_type) == remote)
        return fail(Errc::unsupported, path + " is on a FUSE or network file system: choose a local disk");
  if (parent.st_uid != ::geteuid() || (parent.st_mode & 022) != 0)
    return fail(Errc::not_permitted,
                fmt::format("other users may write in {}: choose a private directory", path));
  if (about.st_uid != ::geteuid() || (about.st_mode & 077) != 0)
    return fail(Errc::not_permitted, fmt::format("other users have access to {}: remove it", own));
  if (::flock(directory, LOCK_EX | LOCK_NB) != 0)
    return fail(Errc::busy, fmt::format("another mount uses {}; this one takes over when that exits", path));
  return {};
}

// Returns a locked descriptor.
Result<int> open_copy_directory(const std::string& path) {
  const std::string own = path + "/claudefs-files";
  // Parents are not created: they may be a disk that is not mounted.
  for (const std::string& each : {path, own})
    if (::mkdir(each.c_str(), 0700) != 0 && errno != EEXIST) return fail_errno(errno, "create " + each);
  const int directory = ::open(own.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (directory < 0) return fail_errno(errno, "open " + own);
  const Result<void> locked = check_and_lock_directory(directory, path, own);
  if (locked) return directory;
  ::close(directory);
  return fail(locked.error());
}

}  // namespace

PassthroughDirectory::~PassthroughDirectory() {
  if (directory_ >= 0) ::close(directory_);
}

Result<void> PassthroughDirectory::check(const std::string& path) {
  if (::geteuid() != 0) return fail(Errc::not_permitted, "it needs root");
  TRY_ASSIGN(const int directory, open_copy_directory(path));
  ::close(directory);
  return {};
}

Result<void> PassthroughDirectory::lock_and_probe(int fuse) {
  if (directory_ < 0) {
    TRY_ASSIGN(directory_, open_copy_directory(path_));
  } else if (struct stat about{}; ::fstat(directory_, &about) == 0 && about.st_nlink == 0) {
    // It was deleted. The number stays, because other threads and the cache's paths use it.
    TRY_ASSIGN(const int fresh, open_copy_directory(path_));
    ::dup3(fresh, directory_, O_CLOEXEC);
    ::close(fresh);
  }
  const Result<Backing> probe = register_file(fuse, "probe", O_CREAT);
  ::unlinkat(directory_, "probe", 0);
  if (!probe) return fail(probe.error());
  ::ioctl(fuse, kFuseBackingClose, &probe->id);
  return {};
}

runtime::Task<Result<std::string>> PassthroughDirectory::acquire_directory() {
  Result<void> locked;
  co_await env_.offload().run([this, &locked, fuse = fuse_] { locked = lock_and_probe(fuse); });
  co_await std::move(locked);
  // This path cannot be redirected by whoever may rename a parent.
  co_return fmt::format("/proc/self/fd/{}", directory_);
}

Result<PassthroughDirectory::Backing> PassthroughDirectory::register_file(int fuse, const std::string& name,
                                                                          int flags) const {
  // The kernel reopens the file with the application's flags, so O_DIRECT must work.
  const FuseBackingMap map{::openat(directory_, name.c_str(),
                                    flags | O_RDONLY | O_DIRECT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600)};
  if (map.descriptor < 0) return fail_errno(errno, fmt::format("open a file in {} with O_DIRECT", path_));
  struct stat about{};
  const int id = ::fstat(map.descriptor, &about) == 0 ? ::ioctl(fuse, kFuseBackingOpen, &map) : -1;
  const int error = errno;
  ::close(map.descriptor);
  if (id > 0)
    return Backing{static_cast<u32>(id), static_cast<u64>(about.st_ctim.tv_sec) * 1'000'000'000 +
                                             static_cast<u64>(about.st_ctim.tv_nsec) +
                                             static_cast<u64>(about.st_size) + about.st_ino};
  if (error == EPERM)
    return fail(Errc::not_permitted, "it needs CAP_SYS_ADMIN: mount as root, outside of a user namespace");
  if (error == ELOOP)
    return fail(Errc::unsupported,
                path_ + " is on a stacked file system such as overlayfs: choose a local disk");
  return fail_errno(error, "register a backing file");
}

runtime::Task<Result<PassthroughDirectory::Backing>> PassthroughDirectory::open(std::string name) {
  Result<Backing> out;
  co_await env_.offload().run([this, &out, &name, fuse = fuse_] { out = register_file(fuse, name, 0); });
  co_return out;
}

void PassthroughDirectory::close(u32 id) { ::ioctl(fuse_, kFuseBackingClose, &id); }

}  // namespace claudefs::app
