// A wall clock that follows a forward step only after one to two windows. An interval of up to one window is
// therefore never cut short by it. Read it regularly.
#pragma once

#include <algorithm>
#include <limits>
#include <utility>

#include "runtime/env.h"

namespace claudefs::meta {

class LaggingClock {
 public:
  runtime::WallTime read(runtime::Env& env, runtime::Duration window) {
    const runtime::Instant now = env.now();
    const i64 offset = env.wall_now().ns - now.ns;
    if (now >= window_end_) {
      previous_min_ = std::exchange(min_, offset);
      window_end_ = now + window;
    }
    min_ = std::min(min_, offset);
    return {now.ns + std::min(min_, previous_min_)};
  }

 private:
  runtime::Instant window_end_{};
  i64 min_ = std::numeric_limits<i64>::max(), previous_min_ = min_;  // offsets from the monotonic clock
};

}  // namespace claudefs::meta
