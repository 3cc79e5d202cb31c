// The memory and cores that this process may use.
#pragma once

#include <string>

#include "base/ids.h"

namespace claudefs::bootstrap {

struct Hardware {
  u64 memory = 0;  // that this process may use
  unsigned cores = 1;
  u64 metadata_disk = 0;   // that the node may use of the disk with its metadata
  u64 descriptors = 1024;  // that this process may have open
};

// The least limit of this process's cgroup (version 2) and its ancestors. A quota is divided by its period.
// `root` is the directory that holds /proc and /sys.
u64 cgroup_limit(const std::string& file, const std::string& root = "");

// True if an OOM kill may end all processes of this one's cgroup at once (memory.oom.group).
bool is_in_oom_group(const std::string& root = "");

// As cgroup_limit(), for cgroup version 1: `file` of `controller`, divided by the file `period` if that is
// given.
u64 cgroup1_limit(const std::string& controller, const std::string& file, const std::string& period,
                  const std::string& root = "");

// Memory and cores, within the limits of this process's cgroup and CPU set.
Hardware probe_hardware();

}  // namespace claudefs::bootstrap
