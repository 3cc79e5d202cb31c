#include "migrate/detail/local_calls.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>

#include <fmt/format.h>

namespace claudefs::migrate {
namespace {

constexpr mode_t kModeTypes[] = {0,       S_IFREG,  S_IFDIR, S_IFLNK,
                                 S_IFIFO, S_IFSOCK, S_IFCHR, S_IFBLK};  // by FileType

// Linux has no *xattrat calls before 6.13.
std::string proc_path(int directory, const std::string& name) {
  return fmt::format("/proc/self/fd/{}/{}", directory, name);
}

meta::Time time_of(statx_timestamp time) { return {time.tv_sec, time.tv_nsec}; }

timespec timespec_of(const std::optional<meta::Time>& time) {
  return time ? timespec{time->seconds, time->nanoseconds} : timespec{0, UTIME_OMIT};
}

// `get` is getxattr or listxattr. The kernel allocates as much as it is offered, so offer little first.
template <class Get>
std::optional<std::string> read_sized(Get get) {
  for (const std::size_t capacity : {512, XATTR_SIZE_MAX}) {
    std::string value(capacity, '\0');
    const ssize_t length = get(value.data(), capacity);
    if (length >= 0) return value.substr(0, static_cast<std::size_t>(length));
    if (errno != ERANGE) break;
  }
  return std::nullopt;
}

}  // namespace

Result<void> check_call(long status, std::string_view doing) {
  if (status < 0) return fail_errno(errno, doing);
  return {};
}

Result<LocalFd> open_local(int directory, const std::string& name, int flags, unsigned mode) {
  flags |= O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK;
  int fd = ::openat(directory, name.c_str(), flags | ((flags & O_CREAT) != 0 ? 0 : O_NOATIME), mode);
  if (fd < 0 && errno == EPERM) fd = ::openat(directory, name.c_str(), flags, mode);
  // An NFS server or Samba holds a lease. Without O_NONBLOCK the call waits for its recall.
  if (fd < 0 && errno == EWOULDBLOCK) fd = ::openat(directory, name.c_str(), flags & ~O_NONBLOCK, mode);
  TRY(check_call(fd, (flags & O_CREAT) != 0 ? "create" : "open"));
  return LocalFd(fd);
}

Result<Xattrs> read_local_xattrs(int directory, const std::string& name) {
  const std::string path = proc_path(directory, name);
  const auto names =
      read_sized([&](char* into, std::size_t size) { return ::llistxattr(path.c_str(), into, size); });
  Xattrs xattrs;
  if (!names && errno == ENOTSUP) return xattrs;
  if (!names) return fail_errno(errno, "list extended attributes");
  for (std::size_t at = 0; at < names->size();) {
    const std::string key = names->c_str() + at;
    at += key.size() + 1;
    auto value = read_sized(
        [&](char* into, std::size_t size) { return ::lgetxattr(path.c_str(), key.c_str(), into, size); });
    if (value)
      xattrs.emplace(key, std::move(*value));
    else if (const int error = errno; error != ENODATA)
      return fail_errno(error, "read " + key);
  }
  return xattrs;
}

Result<Entry> stat_local(int directory, const std::string& name) {
  struct statx about{};
  TRY(check_call(
      ::statx(directory, name.c_str(), AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS | STATX_BTIME, &about),
      "stat"));
  Entry entry{.name = name, .device = makedev(about.stx_dev_major, about.stx_dev_minor)};
  entry.is_mount_point = (about.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
  const bool is_device = S_ISCHR(about.stx_mode) || S_ISBLK(about.stx_mode);
  meta::Inode& inode = entry.inode;
  inode = {.id = InodeId{about.stx_ino},
           .type = static_cast<FileType>(std::ranges::find(kModeTypes, mode_t{about.stx_mode} & S_IFMT) -
                                         kModeTypes),
           .mode = static_cast<u16>(about.stx_mode & 07777),
           .uid = about.stx_uid,
           .gid = about.stx_gid,
           .nlink = about.stx_nlink,
           .rdev = is_device ? makedev(about.stx_rdev_major, about.stx_rdev_minor) : 0,
           .size = about.stx_size,
           .allocated_bytes = about.stx_blocks * 512,
           .accessed = time_of(about.stx_atime),
           .modified = time_of(about.stx_mtime),
           .changed = time_of(about.stx_ctime),
           .born = (about.stx_mask & STATX_BTIME) != 0 ? time_of(about.stx_btime) : meta::Time{}};
  if (inode.type > FileType::block_device) return fail(Errc::unsupported, "unknown type of file");
  if (inode.type == FileType::symlink) {
    char target[PATH_MAX];
    const ssize_t length = ::readlinkat(directory, name.c_str(), target, sizeof target);
    TRY(check_call(length, "readlink"));
    inode.target.assign(target, static_cast<std::size_t>(length));
  }
  if (Result<Xattrs> xattrs = read_local_xattrs(directory, name)) entry.xattrs = std::move(*xattrs);
  return entry;
}

Result<void> change_local(int directory, const std::string& name, const Change& change) {
  const std::string path = proc_path(directory, name);
  for (const std::string& key : change.remove) {
    const std::string doing = "remove " + key;
    if (::lremovexattr(path.c_str(), key.c_str()) != 0 && errno != ENODATA) return fail_errno(errno, doing);
  }
  for (const auto& [key, value] : change.set) {
    const std::string doing = "set " + key;
    TRY(check_call(::lsetxattr(path.c_str(), key.c_str(), value.data(), value.size(), 0), doing));
  }
  const char* at = name.c_str();
  if (change.uid || change.gid)
    TRY(check_call(
        ::fchownat(directory, at, change.uid.value_or(-1), change.gid.value_or(-1), AT_SYMLINK_NOFOLLOW),
        "chown"));
  const timespec times[] = {timespec_of(change.accessed), timespec_of(change.modified)};
  if (change.accessed || change.modified)
    TRY(check_call(::utimensat(directory, at, times, AT_SYMLINK_NOFOLLOW), "set times"));
  if (change.mode) TRY(check_call(::fchmodat(directory, at, *change.mode, AT_SYMLINK_NOFOLLOW), "chmod"));
  return {};
}

Result<void> make_local(int directory, const std::string& name, const meta::Inode& like) {
  if (like.type == FileType::directory)
    return check_call(::mkdirat(directory, name.c_str(), like.mode), "mkdir");
  if (like.type == FileType::symlink)
    return check_call(::symlinkat(like.target.c_str(), directory, name.c_str()), "symlink");
  const mode_t type = kModeTypes[static_cast<u8>(like.type)];
  return check_call(::mknodat(directory, name.c_str(), type | like.mode, like.rdev), "mknod");
}

Result<void> link_local(int root, const std::string& path, int directory, const std::string& name) {
  LocalFd parent;
  std::size_t at = 0;
  for (std::size_t slash = 0; (slash = path.find('/', at)) != std::string::npos; at = slash + 1) {
    TRY_ASSIGN(parent, open_local(root, path.substr(at, slash - at), O_PATH | O_DIRECTORY));
    root = parent.get();
  }
  return check_call(::linkat(root, path.c_str() + at, directory, name.c_str(), 0), "link");
}

}  // namespace claudefs::migrate
