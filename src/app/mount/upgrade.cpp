#include "app/mount/upgrade.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <climits>

#include "app/manage.h"
#include "app/process/process.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

// A process cannot serve the mount from which it reads its own code.
Result<int> executable_outside(const access::fuse::Mounted& mounted) {
  const int program = ::open("/proc/self/exe", O_PATH | O_CLOEXEC);
  if (program < 0) return fail_errno(errno, "open /proc/self/exe");
  if (!lies_in_mount(program, mounted)) return program;
  ::close(program);
  const int file = ::open("/proc/self/exe", O_RDONLY | O_CLOEXEC),
            copy = ::memfd_create("claudefs", MFD_CLOEXEC);
  ssize_t copied = 0;
  while ((copied = ::sendfile(copy, file, nullptr, 1 << 30)) > 0) {
  }
  const int error = errno;
  ::close(file);
  if (copied < 0 || ::fchmod(copy, 0500) != 0)
    return fail_errno(error, "copy this executable out of the mount");
  return copy;
}

Result<Buffer> receive_from_old_process(int connection, unsigned timeout_seconds, int* descriptor) {
  pollfd answer{.fd = connection, .events = POLLIN, .revents = 0};
  const int timeout_ms = static_cast<int>(std::min<u64>(u64{timeout_seconds} * 1000, INT_MAX));
  if (timeout_ms != 0 && TEMP_FAILURE_RETRY(::poll(&answer, 1, timeout_ms)) == 0)
    return fail(
        Errc::timed_out,
        fmt::format("the mount's process has not committed its changes within {} s, and keeps the mount: "
                    "see `claudefs status`, or give a longer --timeout",
                    timeout_seconds));
  return receive_message(connection, descriptor);
}

// Returns -1 for a mount of an older release or of another container.
Result<int> ask_for_supervisor(const access::fuse::Mounted& mounted, unsigned timeout_seconds) {
  // An older release sees one of the two queries. Without them it would list the whole trash.
  TRY_ASSIGN(
      const int connection,
      ask_mount(mounted, {.quota = {.asked = true}, .survival = true, .upgrade_from = root_directory_id()}));
  int upgrades = -1;
  const Result<Buffer> answered = receive_from_old_process(connection, timeout_seconds, &upgrades);
  ::close(connection);
  TRY(answered);
  return upgrades;
}

void start_new_process(int command, const std::string& mount_point,
                       const std::vector<std::string>& environment) {
  HeldDescriptors held;
  held[kHeldLink] = held[kHeldStandardError] = command;  // the dynamic linker may have something to say
  if (!receive_message(command, &held[kHeldProgram])) return;
  const Result<pid_t> started = launch(held, {"claudefs", "mount", "--take-over", mount_point}, environment);
  if (!started) (void)::send(command, started.error().text.data(), started.error().text.size(), MSG_NOSIGNAL);
  ::close(held[kHeldProgram]);
}

}  // namespace

std::string root_directory_id() {
  struct stat root{};
  (void)::stat("/", &root);
  return fmt::format("{}:{}", root.st_dev, root.st_ino);
}

bool has_own_capabilities(u32 pid) {
  const auto of = [](const auto& process) {
    const std::string status = read_file(fmt::format("/proc/{}/status", process)).value_or("");
    const std::size_t at = status.find("\nCapEff:");
    return std::pair(at == std::string::npos ? 0 : std::strtoull(&status[at + 8], nullptr, 16),
                     read_file(fmt::format("/proc/{}/uid_map", process)).value_or(""));
  };
  const auto [own, own_users] = of("self");
  const auto [its, its_users] = of(pid);
  return pid != 0 && (own & ~its) == 0 && own_users == its_users;
}

bool lies_in_mount(int descriptor, const access::fuse::Mounted& mounted) {
  struct statx file{};
  return ::statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &file) == 0 &&
         fmt::format("{}:{}", file.stx_dev_major, file.stx_dev_minor) == mounted.device;
}

Result<int> request_upgrade(const access::fuse::Mounted& mounted, const std::string& mount_point,
                            unsigned timeout_seconds, const Buffer& options) {
  TRY_ASSIGN(const int program, executable_outside(mounted));
  TRY_ASSIGN(const int upgrades, ask_for_supervisor(mounted, timeout_seconds));
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return fail_errno(errno, "socketpair");
  // Both are in the socket before the supervisor gets it, so that it never waits for this process.
  TRY(send_message(ends[0], {}, program));
  TRY(send_message(ends[0], options));
  if (upgrades >= 0)
    TRY(send_message(upgrades, {}, ends[1]));
  else
    start_new_process(ends[1], mount_point, launch_environment(mount_point));
  for (const int descriptor : {program, upgrades, ends[1]}) ::close(descriptor);
  return ends[0];
}

void accept_upgrade(const HeldDescriptors& held, const std::string& mount_point,
                    const std::vector<std::string>& environment) {
  int command = -1;
  if (receive_message(held[kHeldUpgradesIn], &command)) start_new_process(command, mount_point, environment);
  ::close(command);
}

Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted, unsigned timeout_seconds) {
  TRY_ASSIGN(const int connection, ask_mount(mounted, {.hand_over = true,
                                                       .supports_idmap = true,
                                                       .supports_passthrough = true,
                                                       .state_versions = {client::kMountStateVersion}}));
  int device = -1;
  TRY_ASSIGN(const Buffer body, receive_from_old_process(connection, timeout_seconds, &device));
  TRY_ASSIGN(const HandoverAnswer answer, wire::decode<HandoverAnswer>(body));
  if (!answer.refusal.empty()) return fail(Errc::busy, answer.refusal);
  // Programs wait now. The kernel's timer also ends a process that hangs or is stopped. It must do
  // so before the silent session can be fenced, unless an older release still keeps that alive.
  sigevent expiry{.sigev_signo = SIGKILL, .sigev_notify = SIGEV_SIGNAL};
  const itimerspec limit{.it_value = {.tv_sec = device >= 0 ? 20 : 5}};
  timer_t timer{};
  if (::timer_create(CLOCK_MONOTONIC, &expiry, &timer) != 0 ||
      ::timer_settime(timer, 0, &limit, nullptr) != 0)
    return fail_errno(errno, "start a timer");
  TakenMount out;
  if (device >= 0) {
    TRY_ASSIGN(out, take_older_mount(connection, body, device, mounted.device));
  } else {
    TRY(send_message(connection, {}));
    for (int& descriptor : out.held) TRY(receive_message(connection, &descriptor));
    ::close(connection);
  }
  return TakenMount{out.held, [timer, confirm = out.confirm](MountLife& life) {
                      ::timer_delete(timer);
                      return confirm(life);
                    }};
}

}  // namespace claudefs::app
