#include "app/thread_states.h"

#include <signal.h>

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include <fmt/format.h>

namespace claudefs::app {
namespace {

// Fields of /proc/PID/stat, numbered as in proc_pid_stat(5).
constexpr std::size_t kFirstAfterName = 3;
constexpr std::size_t kPendingSignals = 31;
constexpr std::size_t kExitCode = 52;

u64 number(const std::vector<std::string>& fields, std::size_t field) {
  const std::size_t at = field - kFirstAfterName;
  return at < fields.size() ? std::strtoull(fields[at].c_str(), nullptr, 10) : 0;
}

// The fields after the thread's name. There are none if /proc does not show the thread.
std::vector<std::string> stat_fields(const std::string& folder) {
  std::ifstream file(folder + "/stat");
  std::string line;
  std::getline(file, line, '\0');  // a name may contain any other character
  const std::size_t name_end = line.rfind(')');
  if (name_end == std::string::npos) return {};
  std::istringstream rest(line.substr(name_end + 1));
  std::vector<std::string> fields;
  for (std::string field; rest >> field;) fields.push_back(std::move(field));
  return fields;
}

}  // namespace

access::fuse::ThreadState state_of_thread(u32 thread) {
  using Does = access::fuse::ThreadState::Does;
  if (thread == 0) return {};  // it is in a PID namespace that this process cannot see
  // In the folder above, Linux would add up all threads of the process.
  const std::string folder = fmt::format("/proc/{0}/task/{0}", thread);
  const std::vector<std::string> fields = stat_fields(folder);
  if (fields.empty()) {
    const bool has_ended = ::kill(static_cast<pid_t>(thread), 0) != 0 && errno == ESRCH;
    return {has_ended ? Does::sleep : Does::unknown};
  }
  if (fields.front() != "R") return {fields.front() == "D" ? Does::block : Does::sleep};
  i64 nanoseconds = 0;
  std::ifstream(folder + "/schedstat") >> nanoseconds;
  return {nanoseconds == 0 ? Does::unknown : Does::run, runtime::Duration(nanoseconds)};
}

std::optional<bool> is_ending(u32 thread) {
  const std::vector<std::string> fields = stat_fields(fmt::format("/proc/{}", thread));
  if (fields.empty()) return std::nullopt;
  const bool has_ended = fields.front() == "Z" || fields.front() == "X";
  // If a signal ends a process, Linux sends SIGKILL to each of its threads, and clears it when the thread
  // exits.
  const bool has_kill = (number(fields, kPendingSignals) >> (SIGKILL - 1) & 1) != 0;
  const bool ends_by_signal = (number(fields, kExitCode) & 0x7f) != 0;
  return has_ended || has_kill || ends_by_signal;
}

}  // namespace claudefs::app
