// How many random seeds a test tries.
#pragma once

#include <algorithm>
#include <cstdlib>

#include "base/ids.h"

namespace claudefs::raft::testing {

// CFS_RAFT_SEEDS=1200 is the full search for a release build (`./check full` runs it). Without it, a test
// tries a twelfth of that.
inline u64 seeds(u64 of_1200) {
  const char* wanted = std::getenv("CFS_RAFT_SEEDS");
  const u64 scale = wanted != nullptr ? std::strtoull(wanted, nullptr, 10) : 100;
  return std::max<u64>(1, of_1200 * scale / 1200);
}

// With CFS_RAFT_FROM a long search tries other seeds than the last one did.
inline u64 first_seed() {
  const char* wanted = std::getenv("CFS_RAFT_FROM");
  return wanted != nullptr ? std::strtoull(wanted, nullptr, 10) : 1;
}

}  // namespace claudefs::raft::testing
