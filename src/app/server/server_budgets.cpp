#include "app/server/server_budgets.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <sstream>

#include <fmt/format.h>

#include "app/process/process.h"
#include "app/reports/text.h"
#include "base/log.h"

namespace claudefs::app {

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

Result<u64> parse_memory(std::string_view option, std::string_view text, u64 least) {
  TRY_ASSIGN(const u64 bytes, parse_capacity(option, text, least));
  if (const u64 memory = probe_hardware().memory; bytes > memory)
    log::warn("options", fmt::format("{} {} exceeds the {} of memory that this process may use: reduce it, "
                                     "or the kernel may kill the process",
                                     option, text, format_size(memory)));
  return bytes;
}

store::RocksOptions rocks_budget(const Hardware& hardware, u64 cache_bytes) {
  store::RocksOptions rocks;
  // Metadata takes about that share of a disk with data, so a larger cache would stay empty.
  const u64 useful = std::min(hardware.memory / 16, hardware.metadata_disk / 512);
  rocks.cache_bytes = cache_bytes != 0 ? cache_bytes : std::clamp<u64>(useful, 64_MiB, 16_GiB);
  // A checkpoint flushes the write buffer every ten seconds, so more than this is never filled.
  rocks.write_buffer_bytes = std::clamp<u64>(std::min(rocks.cache_bytes, useful) / 16, 16_MiB, 256_MiB);
  rocks.background_jobs = static_cast<int>(std::clamp(hardware.cores / 4, 2u, 16u));
  return rocks;
}

}  // namespace claudefs::app
