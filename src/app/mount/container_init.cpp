#include "app/mount/container_init.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <set>

#include "app/mount/mount_users.h"
#include "app/mount/thread_states.h"
#include "base/heap.h"

namespace claudefs::app {
namespace {

bool is_own_child(pid_t pid) {
  siginfo_t info{};
  return ::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

// Process 1 adopts the watchdog of a dead process, and later its successor. Other children do not count.
[[noreturn]] void act_as_init(pid_t first, const sigset_t& signals) {
  // A process has no command line during execve, so one look may miss it.
  constexpr timespec kRound{.tv_sec = 1, .tv_nsec = 0}, kSecondLook{.tv_sec = 0, .tv_nsec = 100'000'000};
  // memory.oom.group would kill this process, and so the watchdog. It needs CAP_SYS_RESOURCE.
  std::ofstream("/proc/self/oom_score_adj") << -1000;
  int exit_status = 0, stop = 0;
  std::set<pid_t> serving{first}, told_to_stop;
  for (int rounds_alone = 0; rounds_alone < 2;) {
    const int signal = ::sigtimedwait(&signals, nullptr, rounds_alone == 0 ? &kRound : &kSecondLook);
    int status = 0;
    pid_t ended = 0;
    while ((ended = ::waitpid(-1, &status, WNOHANG)) > 0)
      if (serving.erase(ended) != 0)
        exit_status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    if (ended < 0) break;
    bool is_restarting = false;
    for (const pid_t pid : all_processes()) {
      if (!is_own_child(pid)) continue;
      is_restarting |= is_watchdog(pid);
      if (runs_mount_command(pid)) serving.insert(pid);
    }
    if (signal == SIGTERM || signal == SIGINT) {
      stop = signal;
      told_to_stop.clear();
    }
    for (const pid_t pid : serving) {
      if (signal == SIGHUP) ::kill(pid, SIGHUP);
      // A successor must get an earlier request to stop, and ignores signals in its first moments.
      if (stop != 0 && !ignores_signal(static_cast<u32>(pid), SIGTERM) && told_to_stop.insert(pid).second)
        ::kill(pid, stop);
    }
    rounds_alone = serving.empty() && !is_restarting ? rounds_alone + 1 : 0;
  }
  ::_exit(exit_status);
}

}  // namespace

Result<void> fork_if_init() {
  if (::getpid() != 1) return {};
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
