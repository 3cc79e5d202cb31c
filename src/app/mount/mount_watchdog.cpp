#include "app/mount/mount_watchdog.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>

#include "app/process/process.h"

namespace claudefs::app {
namespace {

constexpr unsigned kCreateFileSystem = 6;  // FSCONFIG_CMD_CREATE, which glibc 2.34 lacks

// A write to this file ends the connection. After the connection has ended, a write does nothing, even if
// another mount has its number by then.
Result<int> open_abort_file(const std::string& device) {
  const std::string name = device.substr(device.find(':') + 1) + "/abort";
  int file = ::open(("/sys/fs/fuse/connections/" + name).c_str(), O_WRONLY);
  if (file >= 0) return file;
  const int error = errno;
  // Root can use that file system without a mount point.
  const long context = ::syscall(SYS_fsopen, "fusectl", 0);
  if (context >= 0 && ::syscall(SYS_fsconfig, context, kCreateFileSystem, nullptr, nullptr, 0) == 0)
    file = ::openat(static_cast<int>(::syscall(SYS_fsmount, context, 0, 0)), name.c_str(), O_WRONLY);
  if (file >= 0) return file;
  return fail_errno(error, "open /sys/fs/fuse/connections/" + name +
                               " (root makes it with `mount -t fusectl none /sys/fs/fuse/connections`)");
}

struct Shell {
  pid_t pid = 0;
  int abort_file = -1;
};

// The shell aborts the connection when its input ends. A copy of this process would not do: it
// would hold keys, and `pkill claudefs` or a lack of memory would end both.
Result<Shell> start_shell(const std::string& device) {
  TRY(give_up_descriptors());
  int ends[2];
  if (::pipe(ends) != 0) return fail_errno(errno, "make a pipe");
  TRY_ASSIGN(const int abort_file, open_abort_file(device));
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  ::posix_spawn_file_actions_adddup2(&files, ends[0], STDIN_FILENO);
  ::posix_spawn_file_actions_adddup2(&files, abort_file, STDOUT_FILENO);
  ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
  const char* arguments[] = {"sh", "-c", "trap '' HUP INT TERM; read line; echo 1", "fuse-watchdog", nullptr};
  char* no_variables[] = {nullptr};
  Shell shell{.abort_file = abort_file};
  const int error =
      ::posix_spawn(&shell.pid, "/bin/sh", &files, &attributes, const_cast<char**>(arguments), no_variables);
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  if (error != 0) return fail_errno(error, "start /bin/sh");
  return shell;
}

}  // namespace

Result<std::unique_ptr<MountWatchdog>> MountWatchdog::start(const std::string& device) {
  auto watchdog = std::make_unique<MountWatchdog>();
  std::promise<Result<void>> started;
  std::future<Result<void>> outcome = started.get_future();
  watchdog->thread_ = std::thread(&MountWatchdog::watch, watchdog.get(), device, std::move(started));
  TRY(outcome.get());
  return watchdog;
}

// This thread has descriptors of its own. Linux closes them when it ends, even if other threads hang.
void MountWatchdog::watch(const std::string& device, std::promise<Result<void>> started) {
  const Result<Shell> shell = start_shell(device);
  if (!shell) return started.set_value(fail(shell.error()));
  started.set_value({});
  order_.wait(Order::watch);
  // Nothing here needs the shell to run, because somebody may have stopped it.
  if (order_ == Order::abort) (void)!::write(shell->abort_file, "1", 1);
  if (::waitpid(shell->pid, nullptr, WNOHANG) != 0) return;  // its number may be another process's by now
  ::kill(shell->pid, SIGKILL);
  ::waitpid(shell->pid, nullptr, 0);
}

void MountWatchdog::end(Order order) {
  if (!thread_.joinable()) return;
  order_ = order;
  order_.notify_one();
  thread_.join();
}

}  // namespace claudefs::app
