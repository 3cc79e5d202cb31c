// Totals of this process's zero-copy sends: docs/architecture/reactors.md.
#pragma once

#include "base/ids.h"

namespace claudefs::runtime {

struct ZeroCopyStats {
  u64 bytes = 0;      // that the kernel has released without a copy
  u64 fallbacks = 0;  // connections that returned to ordinary sends
};
ZeroCopyStats zero_copy_stats();

}  // namespace claudefs::runtime
