// Defaults that follow a client's hardware: docs/sizing.md#budgets.
#pragma once

#include <algorithm>

#include "manage/local/hardware.h"

namespace claudefs::app {

struct MountBudget {
  u64 cache_bytes, dirty_bytes;
  u64 map_bytes;  // see data::ChunkIo::Options::pieces_bytes
};

// The kernel caches content. The cache and the buffer mainly hold the windows of streams, whose rate follows
// the cores.
inline MountBudget mount_budget(const manage::Hardware& hardware) {
  const u64 least = std::clamp<u64>(hardware.memory / 16, 16_MiB, 64_MiB);
  const u64 useful = std::min<u64>(hardware.memory / 32, hardware.cores * 32_MiB);
  return {std::clamp<u64>(useful, least, 2_GiB), std::clamp<u64>(useful / 2, least, 1_GiB),
          std::clamp<u64>(hardware.memory / 128, 32_MiB, 4_GiB)};
}

}  // namespace claudefs::app
