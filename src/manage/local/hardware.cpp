#include "manage/local/hardware.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <sstream>

#include "manage/local/process.h"

namespace claudefs::manage {

u64 cgroup_limit(const std::string& file, const std::string& root) {
  u64 least = ~u64{0};
  const std::string groups = "\n" + read_file(root + "/proc/self/cgroup").value_or("");
  const std::size_t line = groups.find("\n0::/");
  if (line == std::string::npos) return least;
  const std::size_t begin = line + 4;
  for (std::filesystem::path group = groups.substr(begin, groups.find('\n', begin) - begin);;
       group = group.parent_path()) {
    std::istringstream text(read_file(root + "/sys/fs/cgroup" + group.string() + "/" + file).value_or(""));
    if (u64 limit = 0, period = 0; text >> limit)  // not "max"
      least = std::min(least, text >> period && period != 0 ? (limit + period - 1) / period : limit);
    if (!group.has_relative_path()) return least;
  }
}

Hardware probe_hardware() {
  Hardware hardware;
  const auto physical =
      static_cast<u64>(::sysconf(_SC_PHYS_PAGES)) * static_cast<u64>(::sysconf(_SC_PAGESIZE));
  hardware.memory = std::min(physical, cgroup_limit("memory.max"));
  cpu_set_t allowed;
  if (::sched_getaffinity(0, sizeof allowed, &allowed) == 0)
    hardware.cores = static_cast<unsigned>(std::min<u64>(CPU_COUNT(&allowed), cgroup_limit("cpu.max")));
  return hardware;
}

}  // namespace claudefs::manage
