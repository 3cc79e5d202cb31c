#include "app/mount/container_init.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <set>

#include "app/mount/mount_users.h"
#include "base/heap.h"

namespace claudefs::app {
namespace {

bool is_own_child(pid_t pid) {
  siginfo_t info{};
  return ::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

// Returns false if there is no child.
bool reap_children(pid_t first, int* exit_status) {
  for (;;) {
    siginfo_t info{};
    if (::waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0) return false;
    if (info.si_pid == 0) return true;
    if (info.si_pid == first || name_of_process(info.si_pid) == "claudefs")
      *exit_status = info.si_code == CLD_EXITED ? info.si_status : 128 + info.si_status;
    ::waitpid(info.si_pid, nullptr, 0);
  }
}

// The init adopts the supervisor of a dead process, and the serving process of a dead supervisor. Other
// children do not count.
[[noreturn]] void act_as_init(pid_t first, const sigset_t& signals) {
  // A process has no command line during execve, so one look may miss it.
  constexpr timespec kRound{.tv_sec = 1, .tv_nsec = 0}, kSecondLook{.tv_sec = 0, .tv_nsec = 100'000'000};
  // memory.oom.group would kill this process, and so the supervisor. It needs CAP_SYS_RESOURCE.
  std::ofstream("/proc/self/oom_score_adj") << -1000;
  ::closefrom(STDERR_FILENO + 1);
  int exit_status = 0, stop = 0;
  for (int rounds_alone = 0; rounds_alone < 2;) {
    const int signal = ::sigtimedwait(&signals, nullptr, rounds_alone == 0 ? &kRound : &kSecondLook);
    if (!reap_children(first, &exit_status)) break;
    if (signal == SIGTERM || signal == SIGINT) stop = signal;
    std::set<pid_t> mounts;
    if (is_own_child(first)) mounts.insert(first);
    for (const pid_t pid : all_processes())
      if (is_own_child(pid) && (is_supervisor(pid) || runs_mount_command(pid))) mounts.insert(pid);
    for (const pid_t pid : mounts) {
      if (signal == SIGHUP) ::kill(pid, SIGHUP);
      if (stop != 0) ::kill(pid, stop);
    }
    if (!mounts.empty()) stop = 0;  // the mount keeps it for its later processes
    rounds_alone = mounts.empty() ? rounds_alone + 1 : 0;
  }
  ::_exit(exit_status);
}

}  // namespace

bool is_main_process_of_service() {
  const char* const started = std::getenv("SYSTEMD_EXEC_PID");
  return started != nullptr && std::atoi(started) == ::getpid();
}

Result<void> fork_below_init() {
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  ::prctl(PR_SET_PDEATHSIG, 0);  // the child notices if the command that waits for it has ended
  sigset_t signals, before;
  ::sigemptyset(&signals);
  for (const int signal : {SIGCHLD, SIGHUP, SIGINT, SIGTERM}) ::sigaddset(&signals, signal);
  ::sigprocmask(SIG_BLOCK, &signals, &before);
  const pid_t child = ::fork();
  if (child > 0) act_as_init(child, signals);
  const int error = errno;
  ::sigprocmask(SIG_SETMASK, &before, nullptr);
  if (child < 0) return fail_errno(error, "start the mount's process");
  give_back_in_background();
  return {};
}

}  // namespace claudefs::app
