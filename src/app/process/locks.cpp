#include "app/process/locks.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>

#include <fmt/format.h>

#include "app/process/process.h"

namespace claudefs::app {
namespace {

std::string own_pid() { return std::to_string(::getpid()); }

// The descriptor stays open to keep the lock. The file contains the process id, which the next process shows
// in its error. A file with any other content is not ours and stays unchanged.
Result<void> lock_file_for_life(int file, const std::string& path, const std::string& what) {
  const Result<std::string> holder = read_file(path);
  const bool is_ours = holder && holder->find_first_not_of("0123456789") == std::string::npos;
  if (::flock(file, LOCK_EX | LOCK_NB) != 0) {
    ::close(file);
    return fail(Errc::locked, fmt::format("{} is in use by a living process (pid {}); stop it first", what,
                                          is_ours && !holder->empty() ? *holder : "unknown"));
  }
  if (is_ours && ::ftruncate(file, 0) == 0) (void)!::pwrite(file, own_pid().data(), own_pid().size(), 0);
  return {};
}

// Servers of release 0.1.0 lock a file beside the data directory. We lock that file too if this user may, so
// that an old and a new server cannot use the same directory.
Result<void> lock_beside(const std::string& directory, const std::string& what) {
  const std::string path = directory + ".lock";
  int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (file < 0) file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  return file < 0 ? Result<void>() : lock_file_for_life(file, path, what);
}

std::unexpected<Error> not_writable(const std::string& directory, int error) {
  if (error == EROFS)
    return fail(Errc::read_only,
                fmt::format("{0} is on a read-only file system: mount it for writing; where a systemd unit "
                            "makes it so, add ReadWritePaths={0} with `systemctl edit`",
                            directory));
  return fail(errc_of_errno(error),
              fmt::format("cannot write in {0}: {1}; give it to this user: chown {2} {0}", directory,
                          std::strerror(error), ::geteuid()));
}

}  // namespace

Result<void> lock_directory_for_life(const std::string& directory, const std::string& what) {
  if (const Result<bool> made = make_directory(directory); !made)
    return fail(made.error().code, made.error().text + "; make it, and give it to the server's user");
  const std::string path = directory + "/lock";
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (file < 0) return not_writable(directory, errno);
  TRY(lock_file_for_life(file, path, what));
  return lock_beside(directory, what);
}

void leave_unused_directory(const std::string& directory) {
  const std::string lock = directory + "/lock";
  const Result<std::string> holder = read_file(lock);
  if (::access((directory + "/superblock").c_str(), F_OK) == 0 || !holder || *holder != own_pid()) return;
  ::unlink(lock.c_str());
  ::rmdir(directory.c_str());
}

Result<void> lock_device_for_life(const std::string& path) {
  struct stat about{};
  if (::stat(path.c_str(), &about) < 0) return fail_errno(errno, "look at " + path);
  // O_EXCL also keeps others from mounting a block device or adding it to an array.
  const int fd = ::open(path.c_str(), O_RDWR | O_CLOEXEC | (S_ISBLK(about.st_mode) ? O_EXCL : 0));
  const int error = errno;
  if (fd < 0 && error == EBUSY)
    return fail(
        Errc::locked,
        fmt::format(
            "{0} is mounted, or in use otherwise: `lsblk {0}` shows how; give a device that nobody uses",
            path));
  if (fd < 0)
    return fail_errno(error,
                      fmt::format("open {} for writing (is its group among those of this user?)", path));
  if (::flock(fd, LOCK_EX | LOCK_NB) == 0) return {};  // the descriptor stays open to keep the lock
  ::close(fd);
  return fail(Errc::locked, path + " is in use by a living process; stop it first");
}

}  // namespace claudefs::app
