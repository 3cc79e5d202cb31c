#include "app/process/daemonizer.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "base/heap.h"

namespace claudefs::app {
namespace {

constexpr std::string_view kReadyLine = "ready\n";
constexpr char kStatusMark = '\1';  // one byte of status follows
int failure_status = 1;

}  // namespace

// Runs in the waiting command. `told` is the message that the background process writes before it closes the
// pipe.
void Daemonizer::wait_and_end(int descriptor) {
  std::string told;
  char chunk[512];
  for (;;) {
    const ssize_t n = ::read(descriptor, chunk, sizeof chunk);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) break;
    told.append(chunk, static_cast<std::size_t>(n));
  }
  if (told.size() >= 2 && told[0] == kStatusMark) {
    failure_status = static_cast<unsigned char>(told[1]);
    told.erase(0, 2);
  }
  if (told.starts_with(kReadyLine)) {
    std::fputs(told.c_str() + kReadyLine.size(), stderr);
    _exit(0);
  }
  if (told.ends_with('\n')) told.pop_back();
  if (told.empty()) told = "the background process ended before it was ready; see its log";
  std::fprintf(stderr, "claudefs: %s\n", told.c_str());
  _exit(failure_status);
}

void set_failure_status(int status) { failure_status = status; }

void end_with_parent() {
  const pid_t parent = ::getppid();
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (::getppid() != parent) _exit(failure_status);  // the parent ended before prctl
}

Result<Daemonizer> Daemonizer::detach() {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return fail_errno(errno, "start in the background");
  const pid_t command = ::getpid();
  const pid_t pid = ::fork();
  if (pid < 0) return fail_errno(errno, "start in the background");
  if (pid != 0) {
    ::close(ends[1]);
    wait_and_end(ends[0]);
  }
  ::close(ends[0]);
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (::getppid() != command) _exit(1);
  give_back_in_background();
  const int null = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  ::dup2(null, 0);
  ::dup2(null, 1);  // otherwise a pipe to which the command wrote would stay open
  return Daemonizer(ends[1]);
}

bool Daemonizer::tell(const std::string& what) {
  const int pipe = std::exchange(pipe_, -1);
  if (pipe < 0) return true;
  ::prctl(PR_SET_PDEATHSIG, 0);
  // Not earlier: autofs makes all but the automounter's process group wait at the mount point.
  ::setsid();
  const bool heard = ::write(pipe, what.data(), what.size()) == static_cast<ssize_t>(what.size());
  ::close(pipe);
  return heard;
}

void Daemonizer::set_command_failure_status(int status) const {
  const std::array message{kStatusMark, static_cast<char>(status)};
  (void)::send(pipe_, message.data(), message.size(), MSG_NOSIGNAL);
}

bool Daemonizer::ready(const std::string& warnings) { return tell(std::string(kReadyLine) + warnings); }
void Daemonizer::failed(const std::string& why) {
  if (pipe_ < 0 || !tell(why)) return;
  // The command prints it. If this process still shares the terminal, it would appear twice.
  ::dup2(1, 2);  // /dev/null
}

}  // namespace claudefs::app
