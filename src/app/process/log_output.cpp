#include "app/process/log_output.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <climits>
#include <cstring>
#include <mutex>

#include <fmt/format.h>

#include "app/process/process.h"
#include "base/log_repeats.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

// A char array, because a signal handler must not use a std::string. Empty: the log goes to standard error.
char log_path[PATH_MAX];
const char* system_log = nullptr;  // its socket, if standard error goes there

log::Level level_of(const std::string& name) {
  for (const log::Level level : {log::Level::debug, log::Level::warn, log::Level::error})
    if (name == log::name_of(level)) return level;
  return log::Level::info;
}

// As RFC 3164 numbers them, for the facility "daemon".
int priority_of(log::Level level) {
  constexpr int kDaemon = 3 * 8;
  if (level == log::Level::error) return kDaemon + 3;
  if (level == log::Level::warn) return kDaemon + 4;
  return kDaemon + (level == log::Level::info ? 6 : 7);
}

bool connect_system_log() {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  std::strncpy(address.sun_path, system_log, sizeof address.sun_path - 1);
  return ::connect(2, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}

void write_out(std::string_view line) {
  if (::write(2, line.data(), line.size()) >= 0) return;
  // The system log may have started since the last record.
  if (system_log != nullptr && connect_system_log()) (void)!::write(2, line.data(), line.size());
}

// Writes "2026-12-20T13:55:01.123Z info ". It does not use gmtime_r(), which takes a lock that the
// interrupted thread may hold.
std::size_t write_head(char* out, std::size_t room, log::Level level) {
  if (system_log != nullptr)  // it adds the time
    return fmt::format_to_n(out, room, "<{}>claudefs[{}]: {} ", priority_of(level), ::getpid(),
                            log::name_of(level))
        .size;
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  const std::chrono::seconds since{now.tv_sec};
  const auto days = std::chrono::floor<std::chrono::days>(since);
  const std::chrono::year_month_day date{std::chrono::sys_days(days)};
  const std::chrono::hh_mm_ss time(since - days);
  return fmt::format_to_n(out, room, "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z {} ", int(date.year()),
                          unsigned(date.month()), unsigned(date.day()), time.hours().count(),
                          time.minutes().count(), time.seconds().count(), now.tv_nsec / 1'000'000,
                          log::name_of(level))
      .size;
}

void write_line(log::Level level, std::string_view body) {
  char head[64];
  std::string line(head, write_head(head, sizeof head, level));
  line.append(body).push_back('\n');
  write_out(line);
}

}  // namespace

bool has_log_file() { return log_path[0] != '\0'; }

bool reopen_log() {
  const int file = ::open(log_path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (file < 0) return false;
  const bool done = ::dup2(file, 2) == 2;
  ::close(file);
  return done;
}

void write_record(log::Level level, std::string_view body) {
  char line[512];
  std::size_t size = write_head(line, sizeof line, level);
  const std::size_t more = std::min(body.size(), sizeof line - size - 1);
  std::memcpy(line + size, body.data(), more);
  size += more;
  line[size++] = '\n';
  write_out({line, size});
}

// syslog(3) would not do: it waits for a system log that stands still, perhaps because it writes to this
// mount.
void use_system_log(const char* socket) {
  int out = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  if (out < 0) out = ::open("/dev/null", O_WRONLY);
  if (out != 2) {
    ::dup2(out, 2);
    ::close(out);
  }
  system_log = socket;
  connect_system_log();
}

void set_log_level(const std::string& level) { log::set_level(level_of(level)); }

Result<void> open_log(const std::string& file, const std::string& level) {
  if (!file.empty()) {
    const std::string path = absolute_path(file);
    if (path.size() >= sizeof log_path)
      return fail(Errc::name_too_long, "the name of the log file is too long: " + path);
    std::memcpy(log_path, path.c_str(), path.size() + 1);
    if (!reopen_log()) return fail_errno(errno, "open log file " + path);
  }
  set_log_level(level);
  log::set_sink([](log::Level at, std::string_view body) {
    static std::mutex turn;
    static log::Repeats repeats;
    const std::lock_guard guard(turn);
    repeats.take(at, body, monotonic_seconds(), write_line);
  });
  return {};
}

}  // namespace claudefs::app
