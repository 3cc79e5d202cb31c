#include "runtime/detail/disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>

#include "runtime/detail/descriptor.h"
#include "runtime/detail/device_file.h"
#include "runtime/detail/disk_file.h"
#include "runtime/disk_stats.h"
#include "runtime/pinned_directories.h"
#include "runtime/reactors.h"

namespace claudefs::runtime::detail {
namespace {

int flags_of(OpenMode mode) {
  switch (mode) {
    case OpenMode::read_only:
      return O_RDONLY | O_CLOEXEC;
    case OpenMode::read_write:
      return O_RDWR | O_CLOEXEC;
    case OpenMode::create:
      return O_RDWR | O_CREAT | O_CLOEXEC;
    case OpenMode::create_new:
      return O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC;
  }
  CFS_CHECK(!"an open mode without flags");
  return 0;
}

// Blocking functions for the offload pool. They return 0 or an errno.
int sync_parent(const std::string& path) {
  const std::size_t slash = path.rfind('/');
  const std::string parent = slash == std::string::npos ? "." : path.substr(0, slash + 1);
  const Descriptor directory(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory) return errno;
  return ::fsync(directory.get()) < 0 ? errno : 0;
}
int make_directories(const std::string& path) {
  for (std::size_t end = path.find('/', 1);; end = path.find('/', end + 1)) {
    const std::string part = path.substr(0, end);
    struct stat about{};
    if (::mkdir(part.c_str(), 0755) == 0) {
      if (const int error = sync_parent(part); error != 0) return error;
    } else if (errno != EEXIST) {
      return errno;
    }
    if (end == std::string::npos) {
      if (::stat(part.c_str(), &about) < 0) return errno;
      return S_ISDIR(about.st_mode) ? 0 : ENOTDIR;
    }
  }
}
int list_names(const std::string& path, std::vector<std::string>& names) {
  DIR* directory = ::opendir(path.c_str());
  if (directory == nullptr) return errno;
  for (;;) {
    errno = 0;
    const dirent* entry = ::readdir(directory);
    if (entry == nullptr) break;
    if (std::strcmp(entry->d_name, ".") != 0 && std::strcmp(entry->d_name, "..") != 0)
      names.emplace_back(entry->d_name);
  }
  const int error = errno;
  ::closedir(directory);
  std::sort(names.begin(), names.end());
  return error;
}

}  // namespace

Task<Result<std::unique_ptr<File>>> UringDisk::open(std::string path, OpenMode mode) {
  constexpr mode_t kOwnerOnly = 0600;
  const PathAt at = pinned_at(path);
  const int got = co_await loop_.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_openat(sqe, at.directory, at.path.c_str(), flags_of(mode), kOwnerOnly);
  });
  if (got < 0) co_return fail_errno(-got, "open " + path);
  if (struct stat about{};
      mode == OpenMode::read_write && ::fstat(got, &about) == 0 && S_ISBLK(about.st_mode))
    co_return co_await open_device(Descriptor(got), path).result();
  co_return std::unique_ptr<File>(new UringFile(ring_, Descriptor(got), std::move(path)));
}

Task<Result<std::unique_ptr<File>>> UringDisk::open_device(Descriptor file, std::string path) {
  std::unique_lock lock(all_.lock);
  const DeviceFeatures disabled = all_.disabled;
  std::shared_ptr<SharedDeviceStatus> status = all_.devices[path];
  lock.unlock();
  auto device = co_await open_device_file(ring_, std::move(file), path, disabled, status).result();
  lock.lock();
  all_.devices[path] = std::move(status);
  co_return device;
}

void UringDisk::disable(DeviceFeatures features) {
  const std::lock_guard lock(all_.lock);
  all_.disabled = features;
}

const DeviceStatus* UringDisk::status(const std::string& path) const {
  const std::lock_guard all_lock(all_.lock);
  const auto found = all_.devices.find(path);
  if (found == all_.devices.end() || !found->second) return nullptr;
  const std::lock_guard lock(found->second->lock);
  return &(copies_[path] = found->second->status);
}

DiskRing& ring_of(Env& env) { return dynamic_cast<UringDisk&>(reactors_of(env).own().env().disk()).ring(); }

Task<Result<void>> UringDisk::remove(std::string path) {
  const PathAt at = pinned_at(path);
  int status = co_await loop_.submit(
      [&](io_uring_sqe* sqe) { io_uring_prep_unlinkat(sqe, at.directory, at.path.c_str(), 0); });
  if (status == -EISDIR) {
    status = co_await loop_.submit(
        [&](io_uring_sqe* sqe) { io_uring_prep_unlinkat(sqe, at.directory, at.path.c_str(), AT_REMOVEDIR); });
  }
  if (status < 0) co_return fail_errno(-status, "remove " + path);
  co_return Result<void>();
}

Task<Result<void>> UringDisk::rename(std::string from, std::string to) {
  const PathAt source = pinned_at(from), target = pinned_at(to);
  const int status = co_await loop_.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_renameat(sqe, source.directory, source.path.c_str(), target.directory, target.path.c_str(),
                           0);
  });
  if (status < 0) co_return fail_errno(-status, "rename " + from + " to " + to);
  co_return Result<void>();
}

Task<Result<void>> UringDisk::make_directory(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  int error = 0;
  co_await offload_.run([&] { error = make_directories(pinned_path(path)); });
  if (error != 0) co_return fail_errno(error, "make the directory " + path);
  co_return Result<void>();
}

Task<Result<std::vector<std::string>>> UringDisk::list(std::string path) {
  std::vector<std::string> names;
  int error = 0;
  co_await offload_.run([&] { error = list_names(pinned_path(path), names); });
  if (error != 0) co_return fail_errno(error, "list " + path);
  co_return names;
}

Task<Result<void>> UringDisk::sync_directory(std::string path) {
  const PathAt at = pinned_at(path);
  const int got = co_await loop_.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_openat(sqe, at.directory, at.path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
  });
  if (got < 0) co_return fail_errno(-got, "open the directory " + path);
  const Descriptor directory(got);
  const int status =
      co_await loop_.submit([&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, directory.get(), 0); });
  if (status < 0) co_return fail_errno(-status, "flush the directory " + path);
  co_return Result<void>();
}

namespace {
// The root of a container with its own user ids is an ordinary user for the file system.
bool is_real_root() {
  if (::geteuid() != 0) return false;
  unsigned inside = 0, outside = 0;
  std::ifstream("/proc/self/uid_map") >> inside >> outside;
  return inside == outside;
}
}  // namespace

DiskSpace space_of(const struct statvfs& about, bool is_root) {
  DiskSpace out;
  out.total = u64{about.f_blocks} * about.f_frsize;
  out.free = u64{is_root ? about.f_bfree : about.f_bavail} * about.f_frsize;
  return out;
}

Task<Result<DiskSpace>> UringDisk::space(std::string path) {
  struct statvfs about{};
  int error = 0;
  bool is_root = false;
  co_await offload_.run([&] {
    if (::statvfs(pinned_path(path).c_str(), &about) < 0) error = errno;
    is_root = is_real_root();
  });
  if (error != 0) co_return fail_errno(error, "get the free space of " + path);
  co_return space_of(about, is_root);
}

}  // namespace claudefs::runtime::detail

claudefs::u64 claudefs::runtime::io_reactor_bytes(const Disk& disk) {
  return dynamic_cast<const detail::UringDisk&>(disk).ring().counted.sum();
}
