#include "app/mount/launch.h"

#include <fcntl.h>
#include <fmt/ranges.h>
#include <link.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <ranges>

namespace claudefs::app {
namespace {

std::vector<char*> c_strings_of(std::vector<std::string>& words) {
  std::vector<char*> out(words.size() + 1);
  std::ranges::transform(words, out.begin(), [](std::string& each) { return each.data(); });
  return out;
}

// A write to this file ends the connection. After the connection has ended, a write does nothing, even if
// another mount has its number by then.
int open_abort_file(const std::string& number) {
  constexpr unsigned kCreateFileSystem = 6;  // FSCONFIG_CMD_CREATE, which glibc 2.34 lacks
  const std::string name = number.substr(number.find(':') + 1) + "/abort";
  int file = ::open(("/sys/fs/fuse/connections/" + name).c_str(), O_WRONLY | O_CLOEXEC);
  // Root can use that file system without a mount point.
  const int context = file >= 0 ? -1 : static_cast<int>(::syscall(SYS_fsopen, "fusectl", 0));
  if (context >= 0 && ::syscall(SYS_fsconfig, context, kCreateFileSystem, nullptr, nullptr, 0) == 0) {
    const int root = static_cast<int>(::syscall(SYS_fsmount, context, 0, 0));
    file = ::openat(root, name.c_str(), O_WRONLY | O_CLOEXEC);
    ::close(root);
  }
  ::close(context);
  return file;
}

}  // namespace

HeldDescriptors HeldDescriptors::of_mount(int device, int memory, const std::string& number) {
  HeldDescriptors out;
  out[kHeldDevice] = device;
  out[kHeldMemory] = memory;
  out[kHeldAbortFile] = open_abort_file(number);
  // During an upgrade two supervisors may read it, and neither may wait.
  (void)::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, &out[kHeldUpgradesIn]);
  return out;
}

HeldDescriptors HeldDescriptors::inherited() {
  HeldDescriptors out;
  for (int number = 0; number < kHeldCount; ++number)
    if (::fcntl(number, F_SETFD, number > STDERR_FILENO ? FD_CLOEXEC : 0) == 0) out[number] = number;
  return out;
}

Result<pid_t> launch(const HeldDescriptors& held, std::vector<std::string> arguments,
                     std::vector<std::string> environment) {
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  // First above all of them, because a descriptor may have the number that another one is to get.
  const int above = std::max<int>(std::ranges::max(held) + 1, kHeldCount);
  for (int number = 0; number < kHeldCount; ++number)
    if (held[number] >= 0) ::posix_spawn_file_actions_adddup2(&files, held[number], above + number);
  for (int number = 0; number < kHeldCount; ++number) {
    if (held[number] >= 0)
      ::posix_spawn_file_actions_adddup2(&files, above + number, number);
    else if (number <= STDERR_FILENO)
      ::posix_spawn_file_actions_addopen(&files, number, "/dev/null", O_RDWR, 0);
    else
      ::posix_spawn_file_actions_addclose(&files, number);
  }
  ::posix_spawn_file_actions_addclosefrom_np(&files, kHeldCount);
  ::posix_spawn_file_actions_addchdir_np(&files, "/");
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  const sigset_t blocked = launch_signals();
  ::posix_spawnattr_setsigmask(&attributes, &blocked);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
  pid_t pid = 0;
  const int error =
      ::posix_spawn(&pid, fmt::format("/proc/self/fd/{}", int{kHeldProgram}).c_str(), &files, &attributes,
                    c_strings_of(arguments).data(), c_strings_of(environment).data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  if (error != 0) return fail_errno(error, "start " + arguments.front());
  return pid;
}

sigset_t launch_signals() {
  sigset_t out;
  sigemptyset(&out);
  for (const int number : {SIGHUP, SIGINT, SIGTERM}) sigaddset(&out, number);
  return out;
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

std::vector<std::string> launch_environment(const std::string& mount_point,
                                            const std::function<bool(std::string_view)>& keeps) {
  std::vector<std::string> out{"MOUNT_POINT=" + mount_point};
  for (char** each = environ; *each != nullptr; ++each) {
    const std::string_view variable = *each, name = variable.substr(0, variable.find('='));
    if (name == variable || name == "MOUNT_POINT" || name == kOomVariable || name == "CLAUDEFS_CONFIG" ||
        name == "PATH")
      continue;
    std::vector<std::string_view> kept;
    for (const auto part : std::views::split(variable.substr(name.size() + 1), ':')) {
      const std::string_view value(part);
      if (value == mount_point || value.starts_with(mount_point + "/")) continue;
      if (name != "LD_LIBRARY_PATH" || !keeps || keeps(value)) kept.push_back(value);
    }
    if (!kept.empty()) out.push_back(fmt::format("{}={}", name, fmt::join(kept, ":")));
  }
  return out;
}

void begin_launched() {
  ::prctl(PR_SET_NAME, "claudefs");  // Linux has named it after the descriptor
  if (const char* const adjustment = std::getenv(kOomVariable))
    std::ofstream("/proc/self/oom_score_adj") << adjustment;
}

}  // namespace claudefs::app
