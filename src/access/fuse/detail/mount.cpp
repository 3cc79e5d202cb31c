// Mounting concerns only this process and the kernel, before any loop runs. The runtime has no interface for
// it, so the system calls are made here.
#include "access/fuse/mount.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <ranges>
#include <sstream>
#include <vector>

#include <fmt/format.h>

#include "access/fuse/detail/fusermount.h"
#include "access/fuse/detail/mount_table.h"
#include "access/fuse/detail/newer.h"

namespace claudefs::access::fuse {
namespace {

std::string without_trailing_slash(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

Result<void> check_empty(const std::string& path) {
  DIR* directory = ::opendir(path.c_str());
  if (directory == nullptr) return fail_errno(errno, fmt::format("open mount point '{}'", path));
  bool empty = true;
  while (const dirent* entry = ::readdir(directory)) {
    const std::string_view name = entry->d_name;
    if (name != "." && name != "..") empty = false;
  }
  ::closedir(directory);
  if (!empty)
    return fail(Errc::not_empty,
                fmt::format("mount point '{}' is not empty: choose an empty directory", path));
  return {};
}

Result<struct stat> inspect_mount_point(const MountOptions& options) {
  const std::string path = without_trailing_slash(options.mount_point);
  struct stat at{};
  if (::stat(path.c_str(), &at) != 0) {
    const int error = errno;
    if (error == ENOTCONN)
      return fail(Errc::stale,
                  fmt::format("a dead mount is in the way: clean it with `claudefs umount {}`", path));
    if (error == ENOENT)
      return fail(Errc::not_found, fmt::format("mount point '{0}' does not exist: mkdir -p {0}", path));
    return fail_errno(error, fmt::format("mount point '{}'", path));
  }
  if (!S_ISDIR(at.st_mode))
    return fail(Errc::not_directory, fmt::format("mount point '{}' is not a directory", path));
  if (find_mount(path))
    return fail(
        Errc::exists,
        fmt::format("ClaudeFS is already mounted at '{0}': unmount it with `claudefs umount {0}`", path));
  if (!options.allow_not_empty) TRY(check_empty(path));
  return at;
}

Result<int> open_device() {
  const int device = ::open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (device >= 0) return device;
  const int error = errno;
  if (error == ENOENT || error == ENODEV)
    return fail(Errc::not_found, "/dev/fuse does not exist: load the module with `modprobe fuse`");
  return fail_errno(error, "open /dev/fuse");
}

std::string data_options(const MountOptions& options, int device, unsigned mode) {
  std::string out = fmt::format("fd={},rootmode={:o},user_id={},group_id={},max_read={}", device,
                                mode & S_IFMT, ::geteuid(), ::getegid(), options.read_bytes_max);
  if (options.default_permissions) out += ",default_permissions";
  if (options.allow_other) out += ",allow_other";
  if (!options.security.empty()) out += "," + options.security;
  return out;
}

Result<int> mount_as_root(const MountOptions& options, int device, const struct stat& at) {
  const std::string data = data_options(options, device, at.st_mode);
  if (::mount(options.source.c_str(), options.mount_point.c_str(), detail::kType, options.flags,
              data.c_str()) == 0)
    return device;
  const int error = errno;
  if (error == EPERM)
    return fail(Errc::not_permitted,
                fmt::format("mounting at '{}' is not allowed here: in a container, give it CAP_SYS_ADMIN and "
                            "/dev/fuse",
                            options.mount_point));
  return fail_errno(error, fmt::format("mount at '{}'", options.mount_point));
}

Result<int> mount_inside(const MountOptions& options, int device) {
  const detail::InMountNamespace inside(options.mount_namespace);
  if (inside.error() != 0) return fail_errno(inside.error(), "enter the mount namespace of -N");
  TRY_ASSIGN(const struct stat at, inspect_mount_point(options));
  return mount_as_root(options, device, at);
}

}  // namespace

Result<void> resend_requests(int device) {
  const fuse_out_header notice{.len = sizeof notice, .error = detail::kNotifyResend, .unique = 0};
  if (::write(device, &notice, sizeof notice) >= 0) return {};
  return fail_errno(errno, "resend the requests");
}

Result<void> check_mount_point(const MountOptions& options) {
  const detail::InMountNamespace inside(options.mount_namespace);
  if (inside.error() != 0) return fail_errno(inside.error(), "enter the mount namespace of -N");
  TRY(inspect_mount_point(options));
  return {};
}

Result<int> mount(const MountOptions& given) {
  MountOptions options = given;
  options.mount_point = without_trailing_slash(options.mount_point);
  if (::geteuid() != 0) {
    TRY(inspect_mount_point(options));
    return detail::mount_through_helper(options);
  }
  TRY_ASSIGN(const int device, open_device());
  Result<int> done = mount_inside(options, device);
  if (!done) ::close(device);
  return done;
}

Result<Mounted> find_mount(const std::string& mount_point, int mount_namespace) {
  const detail::InMountNamespace inside(mount_namespace);
  const std::string path = without_trailing_slash(mount_point);
  const std::vector<detail::MountEntry> table = detail::read_mount_table();
  for (const detail::MountEntry& entry : std::views::reverse(table)) {
    if (entry.point != path) continue;
    if (entry.type != detail::kType) break;
    Mounted out{entry.device, 0, 0};
    std::istringstream names(entry.file_system_options + "," + entry.options);
    for (std::string name; std::getline(names, name, ',');) {
      if (name != "rw") apply_mount_flag(name, out.flags);  // either of the two lists may say ro
      constexpr std::string_view kOwner = "user_id=";
      if (name.starts_with(kOwner))
        out.owner = static_cast<u32>(std::strtoul(name.c_str() + kOwner.size(), nullptr, 10));
    }
    return out;
  }
  return fail(Errc::invalid_argument, fmt::format("no ClaudeFS is mounted at '{}'", path));
}

Result<void> remount(const std::string& mount_point, unsigned long flags) {
  TRY(find_mount(mount_point));
  if (::mount(nullptr, mount_point.c_str(), nullptr, MS_REMOUNT | flags, nullptr) == 0) return {};
  const int error = errno;
  if (error == EPERM)
    return fail(Errc::not_permitted, fmt::format("only root may change how '{}' is mounted", mount_point));
  return fail_errno(error, fmt::format("remount '{}'", mount_point));
}

}  // namespace claudefs::access::fuse
