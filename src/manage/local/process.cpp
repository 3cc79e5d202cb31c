#include "manage/local/process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include <climits>
#include <ctime>
#include <filesystem>

#include <fmt/format.h>

#include "runtime/thread_signals.h"

namespace claudefs::manage {
namespace {
// Its parent has not asked how it ended. In a container the first process may never do so. Linux shows that
// state as soon as the first thread has ended, while the others still hold the files.
bool has_ended(pid_t pid) {
  const Result<std::string> status = read_file(fmt::format("/proc/{}/status", pid));
  return status && status->contains("\nState:\tZ") && status->contains("\nThreads:\t1\n");
}

}  // namespace

Result<bool> make_directory(const std::string& path) {
  int made = ::mkdir(path.c_str(), 0755);
  if (made != 0 && errno == ENOENT) {
    TRY(make_directory(bootstrap::parent_of(path)));
    made = ::mkdir(path.c_str(), 0755);
  }
  if (made != 0 && errno == EEXIST) return false;
  if (made != 0) return fail_errno(errno, "make the directory " + path);
  TRY(sync_directory(bootstrap::parent_of(path)));
  return true;
}

Result<void> make_writable_directory(const std::string& path) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  if (::access(path.c_str(), W_OK) == 0) return {};
  return fail_errno(errno, fmt::format("write in {}; run this as root, or name another directory", path));
}

std::string kernel_release() {
  utsname names{};
  return ::uname(&names) == 0 ? names.release : "";
}

std::string own_executable() {
  char path[PATH_MAX];
  const ssize_t n = ::readlink("/proc/self/exe", path, sizeof path - 1);
  return n > 0 ? std::string(path, static_cast<std::size_t>(n)) : "claudefs";
}

Result<pid_t> start_process(const std::vector<std::string>& arguments, const std::string& log) {
  std::vector<char*> argv;
  for (const std::string& a : arguments) argv.push_back(const_cast<char*>(a.c_str()));
  argv.push_back(nullptr);
  const int out = ::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (out < 0) return fail_errno(errno, "open log " + log);
  int ends[2];  // the child sends its errno if exec fails
  if (::pipe2(ends, O_CLOEXEC) != 0) return fail_errno(errno, "start " + arguments[0]);
  const pid_t pid = ::fork();
  if (pid == 0) {
    ::setsid();
    const int null = ::open("/dev/null", O_RDONLY);
    ::dup2(null, 0);
    ::dup2(out, 1);
    ::dup2(out, 2);
    ::execv(argv[0], argv.data());
    const int why = errno;
    (void)!::write(ends[1], &why, sizeof why);
    _exit(127);
  }
  ::close(out);
  ::close(ends[1]);
  int why = pid < 0 ? errno : 0;
  if (pid > 0) (void)!::read(ends[0], &why, sizeof why);
  ::close(ends[0]);
  if (why != 0) return fail_errno(why, "start " + arguments[0]);
  return pid;
}

Result<std::string> output_of(const std::string& line) {
  constexpr std::size_t kMost = 1 << 20;
  FILE* const from = ::popen(line.c_str(), "re");
  if (from == nullptr) return fail_errno(errno, "start " + line);
  std::string out;
  char piece[4096];
  // Not fread(): newer glibcs wait in exit() for a stream's lock, which a detached thread would hold.
  while (const ssize_t got = ::read(::fileno(from), piece, sizeof piece)) {
    if (got < 0 && errno != EINTR) break;
    if (got > 0 && out.size() < kMost) out.append(piece, static_cast<std::size_t>(got));
  }
  if (const int status = ::pclose(from); status != 0)
    return fail(Errc::not_configured, fmt::format("`{}` has failed (status {})", line,
                                                  WIFEXITED(status) ? WEXITSTATUS(status) : -1));
  return out;
}

static constexpr const char* kUnattendedFailure =
    "it failed or took more than 20 s; the server's log has its messages";

static std::string with_time_limit(const std::string& line) {
  std::string quoted;
  for (const char c : line) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return fmt::format("timeout -s KILL 20 sh -c '{}'", quoted);
}

Result<std::string> unattended_output_of(const std::string& line) {
  Result<std::string> output = output_of(with_time_limit(line) + " </dev/null");
  if (!output) return fail(Errc::not_configured, kUnattendedFailure);
  return output;
}

Result<void> pipe_to_unattended(const std::string& line, std::string_view input) {
  FILE* const to = ::popen((with_time_limit(line) + " >&2").c_str(), "we");
  if (to == nullptr) return fail_errno(errno, "start a shell");
  (void)std::fwrite(input.data(), 1, input.size(), to);  // the command need not read it
  (void)std::fflush(to);
  if (::pclose(to) != 0) return fail(Errc::not_configured, kUnattendedFailure);
  return {};
}

std::string variable_or(const char* name, std::string otherwise) {
  const char* const value = std::getenv(name);
  return value == nullptr || *value == '\0' ? std::move(otherwise) : value;
}

std::string home_directory() { return variable_or("HOME", "/root"); }

std::string default_playground_directory() { return home_directory() + "/.local/share/claudefs/playground"; }

bool child_runs(pid_t pid) { return ::waitpid(pid, nullptr, WNOHANG) == 0; }

std::optional<pid_t> living_process(const std::string& pid_file, const std::string& marker) {
  const Result<std::string> text = read_file(pid_file);
  if (!text || text->empty()) return std::nullopt;
  const pid_t pid = std::atoi(text->c_str());
  if (pid <= 0) return std::nullopt;
  ::waitpid(pid, nullptr, WNOHANG);  // reaps it if it is our own child
  if (::kill(pid, 0) != 0 && errno != EPERM) return std::nullopt;
  const Result<std::string> command = read_file(fmt::format("/proc/{}/cmdline", pid));
  if (!command || command->find(marker) == std::string::npos) return std::nullopt;
  return pid;
}

bool wait_gone(pid_t pid, double seconds) {
  for (const double end = monotonic_seconds() + seconds;;) {
    ::waitpid(pid, nullptr, WNOHANG);
    if ((::kill(pid, 0) != 0 && errno == ESRCH) || has_ended(pid)) return true;
    if (monotonic_seconds() > end) return false;
    sleep_seconds(0.02);
  }
}

u64 resident_bytes() {
  const Result<std::string> text = read_file("/proc/self/statm");
  unsigned long long total = 0, resident = 0;
  if (text) std::sscanf(text->c_str(), "%llu %llu", &total, &resident);
  return resident * static_cast<u64>(::sysconf(_SC_PAGESIZE));
}

double cpu_seconds() {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  const auto seconds = [](const timeval& t) {
    return static_cast<double>(t.tv_sec) + 1e-6 * static_cast<double>(t.tv_usec);
  };
  return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

void sleep_seconds(double seconds) {
  timespec t{static_cast<time_t>(seconds),
             static_cast<long>((seconds - static_cast<double>(static_cast<time_t>(seconds))) * 1e9)};
  ::nanosleep(&t, nullptr);
}

double monotonic_seconds() {
  timespec t{};
  ::clock_gettime(CLOCK_MONOTONIC, &t);
  return static_cast<double>(t.tv_sec) + 1e-9 * static_cast<double>(t.tv_nsec);
}

namespace {
// Tries `call` (bind or connect) with a new socket and this port on 127.0.0.1.
bool works_at(int port, int (*call)(int, const sockaddr*, socklen_t)) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return false;
  const int one = 1;
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const bool works = call(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0;
  ::close(fd);
  return works;
}
bool port_is_free(int port) { return works_at(port, ::bind); }
}  // namespace

bool accepts_connections(int port) { return works_at(port, ::connect); }

Result<int> find_free_ports(int count, int from) {
  for (int base = from; base + count < 32000; base += count) {
    int free = 0;
    while (free < count && port_is_free(base + free)) ++free;
    if (free == count) return base;
  }
  return fail(Errc::address_in_use,
              fmt::format("no {} neighbouring free ports on 127.0.0.1 from {}", count, from));
}

Result<void> give_up_descriptors() {
  const sigset_t all = runtime::all_signals_but_faults();
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  if (::close_range(0, ~0U, CLOSE_RANGE_UNSHARE) != 0)
    return fail_errno(errno, "close_range (needs Linux 5.9)");
  return {};
}

}  // namespace claudefs::manage
