#include "app/mount/mount_watchdog.h"

#include <fcntl.h>
#include <fmt/ranges.h>
#include <link.h>
#include <poll.h>
#include <spawn.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <ranges>
#include <vector>

#include "runtime/thread_signals.h"

namespace claudefs::app {
namespace {

constexpr unsigned kCreateFileSystem = 6;  // FSCONFIG_CMD_CREATE, which glibc 2.34 lacks
constexpr int kStopDescriptor = kHeldNamespace + 1;
constexpr int kSpawnAgainMilliseconds = 200;

// A copy of this process would not do: it would hold keys, and `pkill claudefs` or a lack of memory would
// end both. A successor kills this shell once it has its own, so the loop covers only its first moments.
// With an adjustment of -1000, memory.oom.group spares the shell. A successor gets the old one back.
constexpr const char* kRestartScript =
    "trap '' HUP INT TERM; oom=/proc/self/oom_score_adj; { read old <$oom; echo -1000 >$oom; } 2>/dev/null; "
    "read line; for pause in 0 0 0 0 0 0 1 1 2 4; do "
    "({ echo $old >$oom; } 2>/dev/null; exec /proc/self/fd/6 mount --recover $$:$WATCHDOG \"$MOUNT_POINT\") "
    "&& exit; "
    "[ $pause = 0 ] || sleep $pause; done; echo 1 >&5";
constexpr const char* kAbortScript = "trap '' HUP INT TERM; read line; echo 1 >&5";
static_assert(kHeldAbortFile == 5 && kHeldProgram == 6);

// Gives this thread a descriptor table of its own, with only these, at the numbers from 2 on.
Result<void> keep_only(std::array<int, kStopDescriptor - 1> descriptors) {
  const sigset_t all = runtime::all_signals_but_faults();
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  if (::close_range(~0U, ~0U, CLOSE_RANGE_UNSHARE) != 0)
    return fail_errno(errno, "close_range (needs Linux 5.9)");
  for (int& descriptor : descriptors)
    if (descriptor >= 0 && (descriptor = ::fcntl(descriptor, F_DUPFD, kStopDescriptor + 1)) < 0)
      return fail_errno(errno, "duplicate a descriptor");
  (void)::close_range(0, kStopDescriptor, 0);
  const int null = ::open("/dev/null", O_RDWR);  // number 0
  ::dup2(null, STDOUT_FILENO);
  ::dup2(null, STDERR_FILENO);
  for (int number = STDERR_FILENO; const int descriptor : descriptors) {
    if (descriptor >= 0) ::dup3(descriptor, number, number == kStopDescriptor ? O_CLOEXEC : 0);
    ++number;
  }
  (void)::close_range(kStopDescriptor + 1, ~0U, 0);
  return {};
}

bool holds_loaded_library(std::string_view directory) {
  while (directory.ends_with('/')) directory.remove_suffix(1);
  const auto holds = [](dl_phdr_info* library, std::size_t, void* wanted) -> int {
    const std::string_view path = library->dlpi_name;
    return path.starts_with('/') &&
           path.substr(0, path.rfind('/')) == *static_cast<std::string_view*>(wanted);
  };
  return ::dl_iterate_phdr(holds, &directory) != 0;
}

// Neither the shell nor a successor may search the mount, which nobody serves then. A search path can lead
// there through a symbolic link, so only the directories in use remain. The settings are in the records.
std::vector<std::string> successor_environment(const std::string& mount_point, u64 watchdog) {
  std::vector<std::string> out{"MOUNT_POINT=" + mount_point, fmt::format("WATCHDOG={}", watchdog)};
  for (char** each = environ; *each != nullptr; ++each) {
    const std::string_view variable = *each, name = variable.substr(0, variable.find('=') + 1);
    if (name == "MOUNT_POINT=" || name == "WATCHDOG=" || name == "CLAUDEFS_CONFIG=" || name == "PATH=")
      continue;
    std::vector<std::string_view> kept;
    for (const auto part : std::views::split(variable.substr(name.size()), ':')) {
      const std::string_view value(part);
      if (value == mount_point || value.starts_with(mount_point + "/")) continue;
      if (name != "LD_LIBRARY_PATH=" || holds_loaded_library(value)) kept.push_back(value);
    }
    if (!kept.empty()) out.push_back(fmt::format("{}{}", name, fmt::join(kept, ":")));
  }
  return out;
}

struct Shell {
  pid_t pid = 0;
  int input = -1;  // the shell acts when this is closed
};

Result<Shell> start_shell(const MountWatchdog::Held& held, u64 number) {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return fail_errno(errno, "make a pipe");
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  ::posix_spawn_file_actions_adddup2(&files, ends[0], STDIN_FILENO);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  ::posix_spawnattr_setsigmask(&attributes, &none);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
  const char* arguments[] = {"sh", "-c", held.memory ? kRestartScript : kAbortScript, "fuse-watchdog",
                             nullptr};
  std::vector<std::string> environment;
  if (held.memory) environment = successor_environment(held.mount_point, number);
  std::vector<char*> variables(environment.size() + 1);
  std::ranges::transform(environment, variables.begin(), [](std::string& each) { return each.data(); });
  Shell shell{.input = ends[1]};
  const int error = ::posix_spawn(&shell.pid, "/bin/sh", &files, &attributes, const_cast<char**>(arguments),
                                  variables.data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  ::close(ends[0]);
  if (error != 0) {
    ::close(ends[1]);
    return fail_errno(error, "start /bin/sh");
  }
  return shell;
}

// Nothing here needs the shell to run, because somebody may have stopped it.
void end_shell(const Shell& shell) {
  ::kill(shell.pid, SIGKILL);
  ::waitpid(shell.pid, nullptr, 0);
  ::close(shell.input);
}

}  // namespace

Result<int> open_abort_file(const std::string& device) {
  const std::string name = device.substr(device.find(':') + 1) + "/abort";
  int file = ::open(("/sys/fs/fuse/connections/" + name).c_str(), O_WRONLY | O_CLOEXEC);
  if (file >= 0) return file;
  const int error = errno;
  // Root can use that file system without a mount point.
  const int context = static_cast<int>(::syscall(SYS_fsopen, "fusectl", 0));
  if (context >= 0 && ::syscall(SYS_fsconfig, context, kCreateFileSystem, nullptr, nullptr, 0) == 0) {
    const int root = static_cast<int>(::syscall(SYS_fsmount, context, 0, 0));
    file = ::openat(root, name.c_str(), O_WRONLY | O_CLOEXEC);
    ::close(root);
  }
  if (context >= 0) ::close(context);
  if (file >= 0) return file;
  return fail_errno(error, "open /sys/fs/fuse/connections/" + name +
                               " (root makes it with `mount -t fusectl none /sys/fs/fuse/connections`)");
}

Result<std::unique_ptr<MountWatchdog>> MountWatchdog::start(Held held) {
  auto watchdog = std::make_unique<MountWatchdog>();
  watchdog->stop_ = ::eventfd(0, EFD_CLOEXEC);
  if (watchdog->stop_ < 0) return fail_errno(errno, "make an eventfd");
  // The file itself, because an upgrade may replace the one at its path.
  const int program = ::open("/proc/self/exe", O_PATH | O_CLOEXEC);
  if (program < 0) return fail_errno(errno, "open /proc/self/exe");
  std::promise<Result<void>> started;
  std::future<Result<void>> outcome = started.get_future();
  watchdog->thread_ =
      std::thread(&MountWatchdog::watch, watchdog.get(), std::move(held), program, std::move(started));
  const Result<void> runs = outcome.get();
  ::close(program);
  TRY(runs);
  return watchdog;
}

// This thread has descriptors of its own. Linux closes them when it ends, even if other threads hang.
void MountWatchdog::watch(const Held& held, int program, std::promise<Result<void>> started) {
  const Result<void> kept = keep_only({held.keeps_standard_error ? STDERR_FILENO : -1, held.device,
                                       held.memory ? held.memory->descriptor() : -1, held.abort_file, program,
                                       held.mount_namespace, stop_});
  // A shell that replaces a killed one has the same number, so it is valid from its first moment.
  const u64 number = held.memory ? ++held.memory->life().watchdogs : 0;
  Result<Shell> shell = kept ? start_shell(held, number) : fail(kept.error());
  if (!shell) return started.set_value(fail(shell.error()));
  if (held.memory) held.memory->life().watchdog = number;
  pid_ = shell->pid;
  started.set_value({});
  for (;;) {
    std::array<pollfd, 2> events{{{kStopDescriptor, POLLIN, 0}, {shell ? shell->input : -1, 0, 0}}};
    if (::poll(events.data(), events.size(), shell ? -1 : kSpawnAgainMilliseconds) < 0) continue;
    if (shell) end_shell(*shell);
    if (events[0].revents != 0) break;
    shell = start_shell(held, number);
    if (shell) pid_ = shell->pid, ++replaced_;
  }
  (void)::close_range(0, ~0U, 0);  // before the join, since the connection may end with these
}

MountWatchdog::~MountWatchdog() {
  if (stop_ < 0) return;
  (void)::eventfd_write(stop_, 1);
  if (thread_.joinable()) thread_.join();
  ::close(stop_);
}

}  // namespace claudefs::app
