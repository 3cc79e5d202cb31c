// Puts in order what happens to the leases of this client, and wakes who waits for a change of them.
#pragma once

#include "runtime/sync.h"

namespace claudefs::client {

struct LeaseClock {
  explicit LeaseClock(runtime::Executor& executor) : changed(executor) {}
  u64 tick() { return ++now; }

  u64 now = 1;
  runtime::Condition changed;
};

}  // namespace claudefs::client
