// Defaults that follow a server's hardware: docs/sizing.md#budgets.
#pragma once

#include "store/kv.h"

namespace claudefs::app {

struct Hardware {
  u64 memory = 0;  // that this process may use
  unsigned cores = 1;
  u64 metadata_disk = 0;  // that the node may use of the disk with its metadata
};
// The least limit of this process's cgroup (version 2) and its ancestors. A quota is divided by its period.
// `root` is the directory that holds /proc and /sys.
u64 cgroup_limit(const std::string& file, const std::string& root = "");
// Memory and cores, within the limits of this process's cgroup and CPU set.
Hardware probe_hardware();
// parse_capacity() for an amount of memory. Logs a warning if this process cannot get that much.
Result<u64> parse_memory(std::string_view option, std::string_view text, u64 least);

// `cache_bytes` 0: derived from the hardware. Pure.
store::RocksOptions rocks_budget(const Hardware& hardware, u64 cache_bytes);

}  // namespace claudefs::app
