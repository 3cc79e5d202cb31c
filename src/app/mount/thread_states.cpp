#include "app/mount/thread_states.h"

#include <sys/socket.h>

#include <signal.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <sstream>
#include <string>

#include <fmt/format.h>

#include "app/process/process.h"

namespace claudefs::app {
namespace {

// Empty if /proc does not show the thread.
std::string text_of(const std::string& path) { return read_file(path).value_or(""); }
std::string status_of(u32 thread) { return text_of(fmt::format("/proc/{}/status", thread)); }

// Returns a value of the file `status`, or "". The shorter file `stat` must not be used for a living thread:
// Linux 7.2 locks it during execve, which closes files and so may wait for this very process.
std::string value_of(const std::string& status, const std::string& key) {
  const std::string label = "\n" + key + ":\t";
  const std::size_t line = status.find(label);
  if (line == std::string::npos) return {};
  const std::size_t value = line + label.size();
  return status.substr(value, status.find('\n', value) - value);
}

std::vector<u32> status_numbers(const std::string& status, const std::string& key) {
  std::istringstream numbers(value_of(status, key));
  return {std::istream_iterator<u32>(numbers), {}};
}

// Only for a thread that exits. `number`: as in proc_pid_stat(5), from 3. Empty if it is gone.
std::string stat_field(u32 thread, int number) {
  const std::string stat = text_of(fmt::format("/proc/{}/stat", thread));
  std::istringstream fields(stat.substr(stat.rfind(')') + 1));  // a name may contain any character
  std::string field;
  for (int at = 3; at <= number; ++at) fields >> field;
  return field;
}

std::string_view leading(std::string_view text, std::string_view allowed) {
  return text.substr(0, text.find_first_not_of(allowed));
}

// The cgroup above a step is job_NUMBER. By default, Slurm 26.05 gives it the job's SLUID instead.
std::string_view slurm_job_in(std::string_view path) {
  const std::size_t step = path.find("/step_", path.find("slurm"));
  if (step == path.npos) return {};
  std::string_view job = path.substr(0, step);
  job.remove_prefix(job.rfind('/') + 1);
  if (job.starts_with("job_")) return leading(job.substr(4), "0123456789");
  return job.starts_with('s') ? leading(job, "s0123456789ABCDEFGHJKMNPQRSTVWXYZ") : std::string_view();
}

// The UID follows "/pod". With systemd's cgroup driver it follows "-pod", and has underscores.
std::string pod_uid_in(std::string_view path) {
  constexpr std::size_t kMinUidBytes = 32;  // of a static pod
  for (std::size_t at = path.find("pod"); at != path.npos; at = path.find("pod", at + 1)) {
    std::string uid(leading(path.substr(at + 3), "0123456789abcdef-_"));
    std::ranges::replace(uid, '_', '-');
    if (uid.size() >= kMinUidBytes) return uid;
  }
  return {};
}

std::string pod_name_of(const std::string& uid, const std::string& pod_logs) {
  std::error_code error;
  for (std::filesystem::directory_iterator at(pod_logs, error), end; !error && at != end;
       at.increment(error)) {
    std::string name = at->path().filename();  // NAMESPACE_NAME_UID
    if (!name.ends_with("_" + uid)) continue;
    name.resize(name.size() - uid.size() - 1);
    std::ranges::replace(name, '_', '/');
    return name;
  }
  return uid;
}

}  // namespace

std::string job_of_cgroups(std::string_view cgroups, const std::string& pod_logs) {
  std::string pod;
  std::istringstream lines{std::string(cgroups)};
  for (std::string line; std::getline(lines, line);) {
    if (const std::string_view job = slurm_job_in(line); !job.empty()) return fmt::format("slurm {}", job);
    if (pod.empty()) pod = pod_uid_in(line);
  }
  return pod.empty() ? "" : "pod " + pod_name_of(pod, pod_logs);
}

std::string job_of_thread(u32 thread) {
  return job_of_cgroups(text_of(fmt::format("/proc/{}/cgroup", thread)), "/var/log/pods");
}

std::optional<bool> is_ending(u32 thread) {
  const std::string status = status_of(thread);
  const std::string state = value_of(status, "State");
  if (state.empty()) return std::nullopt;
  const bool has_ended = state[0] == 'Z' || state[0] == 'X';
  // If a signal ends a process, Linux sends SIGKILL to each of its threads, and clears it when the thread
  // exits.
  const u64 pending = std::strtoull(value_of(status, "SigPnd").c_str(), nullptr, 16);
  const bool has_kill = (pending >> (SIGKILL - 1) & 1) != 0;
  const bool exits = value_of(status, "VmSize").empty();  // it gives up its memory before it closes its files
  constexpr int kExitCode = 52;
  return has_ended || has_kill || (exits && (std::atoi(stat_field(thread, kExitCode).c_str()) & 0x7f) != 0);
}

bool may_still_act(u32 thread) {
  constexpr int kState = 3, kFlags = 9;
  constexpr u64 kExiting = 0x4, kSignaled = 0x400;  // PF_EXITING and PF_SIGNALED
  const u64 flags = std::strtoull(stat_field(thread, kFlags).c_str(), nullptr, 10);
  const std::string state = stat_field(thread, kState);
  return state == "R" || (state == "S" && (flags & (kExiting | kSignaled)) == 0);
}

std::size_t thread_count(u32 process) {
  constexpr int kThreads = 20;
  return std::strtoull(stat_field(process, kThreads).c_str(), nullptr, 10);
}

int parent_of(u32 thread) { return std::atoi(value_of(status_of(thread), "PPid").c_str()); }

u32 peer_of(int connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  return ::getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? static_cast<u32>(peer.pid)
                                                                              : 0;
}

bool has_own_capabilities(u32 pid) {
  const auto capabilities = [](const std::string& status) {
    return std::strtoull(value_of(status, "CapEff").c_str(), nullptr, 16);
  };
  return (capabilities(text_of("/proc/self/status")) & ~capabilities(status_of(pid))) == 0 && pid != 0 &&
         text_of("/proc/self/uid_map") == text_of(fmt::format("/proc/{}/uid_map", pid));
}

std::vector<u32> groups_of_thread(u32 thread) { return status_numbers(status_of(thread), "Groups"); }

std::optional<access::fuse::ThreadIdentity> identity_of_thread(u32 thread) {
  constexpr std::size_t kFileSystemId = 3;  // after the real, effective and saved one
  const std::string status = "\n" + status_of(thread);
  const std::vector<u32> uids = status_numbers(status, "Uid"), gids = status_numbers(status, "Gid");
  if (uids.size() <= kFileSystemId || gids.size() <= kFileSystemId) return std::nullopt;
  return access::fuse::ThreadIdentity{
      .caller = {uids[kFileSystemId], gids[kFileSystemId], status_numbers(status, "Groups")},
      .has_capabilities = value_of(status, "CapEff").find_first_not_of('0') != std::string::npos,
      .program = value_of(status, "Name")};
}

}  // namespace claudefs::app
