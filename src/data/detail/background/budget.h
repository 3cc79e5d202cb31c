// How much background work a node keeps under way: docs/data-path.md#background-tasks.
#pragma once

#include <algorithm>

#include "base/buffer.h"

namespace claudefs::data {

struct BackgroundBudget {
  explicit BackgroundBudget(std::size_t drives = 1, std::size_t reactors = 1)
      : repairs(std::max<std::size_t>(8, 4 * drives)),
        moves(std::max<std::size_t>(2, drives)),
        compactions(std::max<std::size_t>(1, drives / 2)),
        recompressions(std::max<std::size_t>(1, reactors / 4)),
        scrubs(std::max<std::size_t>(1, drives)),
        idle_rate(std::max<u64>(2_GiB, drives * 1_GiB)) {}

  std::size_t repairs, moves;               // segments
  std::size_t compactions, recompressions;  // batches
  std::size_t scrubs;                       // strips
  u64 idle_rate;                            // bytes a second, while no client moves data
};

}  // namespace claudefs::data
