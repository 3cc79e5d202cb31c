#include "app/mount/supervisor.h"

#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <fstream>
#include <set>

#include "app/mount/mount_users.h"
#include "app/mount/thread_states.h"
#include "app/mount/upgrade.h"
#include "app/process/process.h"
#include "runtime/thread_signals.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

// Before each attempt, while successors end before they have counted themselves.
constexpr std::array kLaunchPauses{0s, 0s, 0s, 0s, 0s, 0s, 0s, 1s, 1s, 2s, 4s};
constexpr u32 kAttemptsToCommit = 3;  // after the mount has ended
constexpr double kThreadsEndSeconds = 10;
constexpr int kLaunchAgainMilliseconds = 200;

// A killed process frees its memory last. Until then its cgroup may be full, and an allocation would get the
// supervisor killed too, unless it is exempt. So the supervisor first frees memory of its own.
class MemoryReserve {
 public:
  MemoryReserve() = default;
  MemoryReserve(const MemoryReserve&) = delete;
  MemoryReserve& operator=(const MemoryReserve&) = delete;
  ~MemoryReserve() { release(); }

  void acquire() {
    if (begin_ != MAP_FAILED) return;
    begin_ =
        ::mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
  }
  void release() {
    if (begin_ != MAP_FAILED) ::munmap(std::exchange(begin_, MAP_FAILED), kBytes);
  }

 private:
  static constexpr std::size_t kBytes = 1 << 20;
  void* begin_ = MAP_FAILED;
};

// A listing of /proc can omit threads while others end. It is complete if it has as many as there were
// before.
bool has_active_thread(pid_t process) {
  const std::size_t count = thread_count(process);
  const std::vector<int> threads = numbers_in(fmt::format("/proc/{}/task", process));
  return threads.size() < count || std::ranges::any_of(threads, may_still_act);
}

// Its exit may wait for the answer to a request, so this cannot wait for that. Returns false if a thread
// may still act.
bool wait_for_threads(pid_t process) {
  const double deadline = monotonic_seconds() + kThreadsEndSeconds;
  for (; has_active_thread(process); std::this_thread::sleep_for(500us))
    if (monotonic_seconds() >= deadline) return false;
  return true;
}

// A thread that sleeps in its exit keeps the memory that the successor needs. Call this only when no thread
// can act, because it would make a read of /dev/fuse fail, and with it a program's request.
void release_memory(pid_t process) {
  const int descriptor = static_cast<int>(::syscall(SYS_pidfd_open, process, 0));
  if (descriptor < 0) return;
  // It fails if the last thread has begun to free the memory.
  if (::syscall(SYS_process_mrelease, descriptor, 0) != 0) wait_for_threads(process);
  ::close(descriptor);
}

// Starts a process with one end of a new link, and puts the other end into `held`.
Result<pid_t> launch_linked(HeldDescriptors& held, std::vector<std::string> arguments,
                            const std::vector<std::string>& environment) {
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return fail_errno(errno, "socketpair");
  held[kHeldLink] = ends[1];
  const Result<pid_t> pid = launch(held, std::move(arguments), environment);
  held[kHeldLink] = ends[0];
  ::close(ends[1]);
  return pid;
}

void take_signal(int signals, MountLife& life) {
  signalfd_siginfo info{};
  if (::read(signals, &info, sizeof info) != sizeof info) return;
  const int signal = static_cast<int>(info.ssi_signo);
  if (signal == SIGINT || signal == SIGTERM) life.stop = signal;
  if (const pid_t server = life.server; signal != SIGCHLD && server > 0) ::kill(server, signal);
  while (::waitpid(-1, nullptr, WNOHANG) > 0) {
  }
}

void supervise(HeldDescriptors held, MountLife& life, u32 number, const std::string& mount_point) {
  sigset_t taken = launch_signals();
  sigaddset(&taken, SIGCHLD);
  ::sigprocmask(SIG_BLOCK, &taken, nullptr);
  const int signals = ::signalfd(-1, &taken, SFD_CLOEXEC);
  std::vector<std::string> environment = launch_environment(mount_point);
  if (int adjustment = 0; std::ifstream("/proc/self/oom_score_adj") >> adjustment)
    environment.push_back(fmt::format("{}={}", kOomVariable, adjustment));
  std::ofstream("/proc/self/oom_score_adj") << -1000;  // then memory.oom.group spares this process
  std::size_t attempts = 0;
  MemoryReserve reserve;
  for (std::optional<u32> restarts;;) {
    reserve.acquire();
    std::array<pollfd, 3> events{
        {{held[kHeldLink], 0, 0}, {signals, POLLIN, 0}, {held[kHeldUpgradesIn], POLLIN, 0}}};
    if (::poll(events.data(), events.size(), held[kHeldLink] < 0 ? 0 : -1) < 0) continue;
    if (events[1].revents != 0) take_signal(signals, life);
    if (events[2].revents != 0) accept_upgrade(held, mount_point, environment);
    if (events[0].revents == 0 && held[kHeldLink] >= 0) continue;
    reserve.release();
    ::close(std::exchange(held[kHeldLink], -1));
    if (life.supervisor != number || life.phase == MountPhase::starting) return;
    if (life.ends_with_server && life.is_settled()) break;
    life.enter(MountPhase::restarting);
    attempts = std::exchange(restarts, life.restarts.load()) == life.restarts.load() ? attempts + 1 : 0;
    if (attempts == kLaunchPauses.size() ||
        life.failed_restarts >= MountLife::kMaxFailedRestarts + kAttemptsToCommit)
      break;
    if (const pid_t dead = life.server.exchange(0); wait_for_threads(dead)) release_memory(dead);
    std::this_thread::sleep_for(kLaunchPauses[attempts]);
    const std::vector<std::string> command{"claudefs", "mount", "--recover", std::to_string(::getpid()),
                                           mount_point};
    life.server = launch_linked(held, command, environment).value_or(0);
  }
  (void)!::write(held[kHeldAbortFile], "1", 1);
}

// Gives this thread a descriptor table of its own, with only these.
Result<void> keep_only(std::set<int> descriptors) {
  const sigset_t all = runtime::all_signals_but_faults();
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  descriptors.erase(-1);
  if (::close_range(*descriptors.rbegin() + 1, ~0U, CLOSE_RANGE_UNSHARE) != 0)
    return fail_errno(errno, "close_range (needs Linux 5.9)");
  for (int from = 0; const int kept : descriptors) {
    if (from < kept) (void)::close_range(from, kept - 1, 0);
    from = kept + 1;
  }
  return {};
}

// Returns false if it had ended by itself, as one does that cannot load its libraries.
bool reap_supervisor(pid_t pid) {
  int status = SIGKILL;
  if (pid > 0) ::waitpid(pid, &status, 0);  // fails unless it is a child
  return WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
}

}  // namespace

int run_supervisor(u32 number) {
  const HeldDescriptors held = HeldDescriptors::inherited();
  ::prctl(PR_SET_NAME, kSupervisorName);
  for (const int other : {SIGPIPE, SIGQUIT, SIGUSR1, SIGUSR2}) ::signal(other, SIG_IGN);
  const Result<MountMemory> memory = MountMemory::open(held[kHeldMemory]);
  const char* const mount_point = std::getenv("MOUNT_POINT");
  if (!memory || mount_point == nullptr) return 2;
  supervise(held, memory->life(), number, mount_point);
  return 0;
}

Result<std::unique_ptr<SupervisorLink>> SupervisorLink::start(HeldDescriptors held, u32 number,
                                                              std::vector<std::string> environment,
                                                              pid_t pid) {
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return fail_errno(errno, "socketpair");
  auto out = std::make_unique<SupervisorLink>();
  out->pid_ = pid;
  out->orders_ = ends[0];
  std::promise<Result<void>> started;
  std::future<Result<void>> outcome = started.get_future();
  out->thread_ = std::thread(&SupervisorLink::watch, out.get(), held, ends[1], number, std::move(environment),
                             std::move(started));
  const Result<void> runs = outcome.get();
  ::close(ends[1]);
  if (!runs) return fail(runs.error());
  return out;
}

// This thread has descriptors of its own. Linux closes them when it ends, even if other threads hang.
void SupervisorLink::watch(HeldDescriptors held, int orders, u32 number,
                           const std::vector<std::string>& environment, std::promise<Result<void>> started) {
  const auto launch_supervisor = [&]() -> Result<void> {
    const Result<pid_t> pid = launch_linked(held, {kSupervisorName, std::to_string(number)}, environment);
    pid_ = pid.value_or(0);
    if (pid) return {};
    ::close(std::exchange(held[kHeldLink], -1));
    return fail(pid.error());
  };
  std::set<int> kept(held.begin(), held.end());
  kept.insert(orders);
  Result<void> runs = keep_only(std::move(kept));
  if (runs && held[kHeldLink] < 0) runs = launch_supervisor();
  started.set_value(runs);
  if (!runs) return;
  for (;;) {
    std::array<pollfd, 2> events{{{orders, POLLIN, 0}, {held[kHeldLink], 0, 0}}};
    if (::poll(events.data(), events.size(), held[kHeldLink] < 0 ? kLaunchAgainMilliseconds : -1) < 0)
      continue;
    if (events[0].revents != 0 && events[1].revents == 0) break;
    ::close(std::exchange(held[kHeldLink], -1));
    if (reap_supervisor(pid_.exchange(0)) && launch_supervisor()) ++deaths_;
  }
  int next = -1;
  (void)manage::receive_message(orders, &next);
  if (next < 0 || !leaves_supervisor_) {
    if (pid_ > 0) ::kill(pid_, SIGKILL);  // somebody may have stopped it
    reap_supervisor(pid_);
    held[kHeldLink] = -1;
  }
  if (next >= 0) {
    for (const int descriptor : held) (void)manage::send_message(next, {}, descriptor);
    ::_exit(0);
  }
  (void)::close_range(0, ~0U, 0);  // before the join, since the connection may end with these
}

void SupervisorLink::leave_to(int connection, bool leaves_supervisor) {
  leaves_supervisor_ = leaves_supervisor;
  if (manage::send_message(orders_, {}, connection)) thread_.join();
  ::_exit(0);
}

SupervisorLink::~SupervisorLink() {
  ::shutdown(orders_, SHUT_RDWR);
  if (thread_.joinable()) thread_.join();
  ::close(orders_);
}

}  // namespace claudefs::app
