#include "app/process/signals.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>

#include <fmt/format.h>

#include "app/process/log_output.h"
#include "base/check.h"
#include "runtime/thread_signals.h"

namespace claudefs::app {
namespace {

// Signals that would end a process that does not handle them. The list excludes signals for our own faults,
// and SIGQUIT, with which a user ends a command that hangs.
constexpr int kOthers[] = {SIGHUP,  SIGUSR1, SIGUSR2,   SIGALRM, SIGVTALRM, SIGPROF,
                           SIGPOLL, SIGPWR,  SIGSTKFLT, SIGXCPU, SIGXFSZ};

std::atomic<int> hangup_count{-1};  // an eventfd, once somebody watches
std::atomic<std::atomic<int>*> fault_place{nullptr};

void handle(int number, void (*handler)(int)) {
  struct sigaction action{};
  action.sa_handler = handler;
  action.sa_flags = SA_RESTART | SA_ONSTACK;
  ::sigaction(number, &action, nullptr);
}

void handle_others(void (*handler)(int)) {
  for (const int number : kOthers) handle(number, handler);
  for (int number = SIGRTMIN; number <= SIGRTMAX; ++number) handle(number, handler);
}

// The functions below run in signal handlers, so they must not allocate or lock.

void say(log::Level level, const char* text, int number) {
  char line[128];
  const auto end = fmt::format_to_n(line, sizeof line, "process \"{}\" signal={}", text, number);
  write_record(level, {line, std::min(end.size, sizeof line)});
}

void hang_up() {
  const int watched = hangup_count.load();
  if (has_log_file() && reopen_log())
    say(log::Level::info, "the log file is opened anew", SIGHUP);
  else if (has_log_file())
    say(log::Level::warn, "the log file cannot be opened anew: the log stays in the old one", SIGHUP);
  else if (watched < 0)
    say(log::Level::info, "a signal is ignored: there is no --log-file to open anew", SIGHUP);
  if (watched >= 0) (void)::eventfd_write(watched, 1);
}

void note(int number) {
  const int saved = errno;
  if (number == SIGHUP)
    hang_up();
  else
    say(log::Level::info, "a signal is ignored", number);
  errno = saved;
}

void end(int number) {
  say(log::Level::info, "ended by a signal", number);
  ::signal(number, SIG_DFL);
  ::raise(number);
}

// The limit for core dumps is not enough: Linux ignores it where a program takes the dumps. And before it
// looks at the limit, it waits for all threads, which may hang (mount/supervisor.h).
void crash(int number) {
  ::prctl(PR_SET_DUMPABLE, 0);
  if (std::atomic<int>* const place = fault_place.load()) *place = number;
  say(log::Level::error, "ended by a fault of this program: please report it", number);
  ::signal(number, SIG_DFL);
  ::raise(number);
}

// Without it, no handler could run when this thread's stack has overflowed.
void add_signal_stack() {
  static char memory[64 << 10];
  stack_t stack{};
  if (::sigaltstack(nullptr, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0) return;
  stack = {.ss_sp = memory, .ss_flags = 0, .ss_size = sizeof memory};
  ::sigaltstack(&stack, nullptr);
}

void handle_faults() {
  add_signal_stack();
  for (const int number : runtime::kFaultSignals) {
    struct sigaction now{};
    ::sigaction(number, nullptr, &now);
    if (now.sa_handler == SIG_DFL) handle(number, crash);  // a sanitizer has more to say
  }
}

}  // namespace

void ignore_other_signals() {
  ::signal(SIGPIPE, SIG_IGN);
  handle_others(SIG_IGN);
}

void note_faults_in(std::atomic<int>* place) { fault_place = place; }

int watch_hangups() {
  if (hangup_count.load() < 0) hangup_count.store(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  const int out = ::fcntl(hangup_count.load(), F_DUPFD_CLOEXEC, 0);
  CFS_CHECK(out >= 0);
  return out;
}

void log_signals() {
  ::signal(SIGPIPE, SIG_IGN);  // not logged, because every write to a closed connection raises it
  handle_others(note);
  handle(SIGQUIT, note);
  handle(SIGTERM, end);
  handle(SIGINT, end);
  handle_faults();
}

}  // namespace claudefs::app
