// The memory and cores that this process may use.
#pragma once

#include "bootstrap/hardware.h"

namespace claudefs::manage {

using bootstrap::cgroup1_limit;
using bootstrap::cgroup_limit;
using bootstrap::Hardware;
using bootstrap::is_in_oom_group;
using bootstrap::probe_hardware;

}  // namespace claudefs::manage
