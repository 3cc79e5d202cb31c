// Times for background tasks that look for work again and again. A server has hundreds of them. To wake the
// thread costs more than a look that finds nothing, so they all wake at the same moments.
#pragma once

#include "runtime/executor.h"

namespace claudefs::runtime {

inline constexpr Duration kRoundsBeginEvery = 500ms;

// Returns a time after `now` and no later than `now + every`. Do not use it where a least time must pass.
constexpr Instant next_round(Instant now, Duration every) {
  const Instant latest = now + every;
  return every < kRoundsBeginEvery ? latest : latest - Duration(latest.ns) % kRoundsBeginEvery;
}

inline auto sleep_until_round(Executor& executor, Duration every) {
  return executor.sleep_until(next_round(executor.now(), every));
}

}  // namespace claudefs::runtime
