// Defaults that follow a client's hardware: docs/sizing.md#budgets.
#pragma once

#include <algorithm>

#include "bootstrap/hardware.h"

namespace claudefs::bootstrap {

struct MountBudget {
  u64 cache_bytes, dirty_bytes;
  u64 map_bytes;    // see data::ChunkIo::Options::pieces_bytes
  u64 names_bytes;  // see client::Options::held_names_bytes
};

// The kernel caches content. The cache and the buffer mainly hold the windows of streams, whose rate follows
// the cores.
inline MountBudget mount_budget(const Hardware& hardware) {
  const u64 least = std::clamp<u64>(hardware.memory / 16, 8_MiB, 64_MiB);
  const u64 useful = std::min<u64>(hardware.memory / 32, hardware.cores * 32_MiB);
  const u64 least_map = std::clamp<u64>(hardware.memory / 32, 4_MiB, 32_MiB);
  return {std::clamp<u64>(useful, least, 2_GiB), std::clamp<u64>(useful / 2, least, 1_GiB),
          std::clamp<u64>(hardware.memory / 128, least_map, 4_GiB),
          std::clamp<u64>(hardware.memory / 16, 8_MiB, 96_MiB)};
}

}  // namespace claudefs::bootstrap
