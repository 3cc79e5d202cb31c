#include "bootstrap/hardware.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <sstream>

#include "bootstrap/host.h"
#include "runtime/cpus.h"

namespace claudefs::bootstrap {
namespace {

// The content of `file` in this process's cgroup (version 2) and in each of its ancestors.
std::vector<std::string> cgroup_settings(const std::string& file, const std::string& root) {
  std::vector<std::string> out;
  const std::string groups = "\n" + read_file(root + "/proc/self/cgroup").value_or("");
  const std::size_t line = groups.find("\n0::/");
  if (line == std::string::npos) return out;
  const std::size_t begin = line + 4;
  for (std::filesystem::path group = groups.substr(begin, groups.find('\n', begin) - begin);;
       group = group.parent_path()) {
    out.push_back(read_file(root + "/sys/fs/cgroup" + group.string() + "/" + file).value_or(""));
    if (!group.has_relative_path()) return out;
  }
}

}  // namespace

u64 cgroup_limit(const std::string& file, const std::string& root) {
  u64 least = ~u64{0};
  for (const std::string& setting : cgroup_settings(file, root)) {
    std::istringstream text(setting);
    if (u64 limit = 0, period = 0; text >> limit)  // not "max"
      least = std::min(least, text >> period && period != 0 ? (limit + period - 1) / period : limit);
  }
  return least;
}

bool is_in_oom_group(const std::string& root) {
  return std::ranges::any_of(cgroup_settings("memory.oom.group", root),
                             [](const std::string& setting) { return setting.starts_with('1'); });
}

u64 cgroup1_limit(const std::string& controller, const std::string& file, const std::string& period,
                  const std::string& root) {
  const std::string top = root + "/sys/fs/cgroup/" + controller;
  u64 least = ~u64{0};
  std::istringstream groups(read_file(root + "/proc/self/cgroup").value_or(""));
  for (std::string id, controllers, path; std::getline(groups, id, ':') &&
                                          std::getline(groups, controllers, ':') &&
                                          std::getline(groups, path);) {
    if (!("," + controllers + ",").contains("," + controller + ",")) continue;
    for (std::filesystem::path group = path;; group = group.parent_path()) {
      const auto number = [&](const std::string& name) {
        return std::strtoll(read_file(top + (group / name).string()).value_or("").c_str(), nullptr, 10);
      };
      const long long limit = number(file), divisor = period.empty() ? 1 : number(period);
      if (limit > 0 && divisor > 0) least = std::min(least, static_cast<u64>((limit - 1) / divisor + 1));
      if (!group.has_relative_path()) break;
    }
  }
  return least;
}

Hardware probe_hardware() {
  Hardware hardware;
  const auto physical =
      static_cast<u64>(::sysconf(_SC_PHYS_PAGES)) * static_cast<u64>(::sysconf(_SC_PAGESIZE));
  hardware.memory = std::min({physical, cgroup_limit("memory.max"), cgroup_limit("memory.high"),
                              cgroup1_limit("memory", "memory.limit_in_bytes", "")});
  const u64 quota =
      std::min(cgroup_limit("cpu.max"), cgroup1_limit("cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"));
  hardware.cores =
      static_cast<unsigned>(std::max<u64>(std::min<u64>(runtime::usable_cpus().size(), quota), 1));
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) hardware.descriptors = files.rlim_cur;
  return hardware;
}

}  // namespace claudefs::bootstrap
