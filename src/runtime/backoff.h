// Exponential backoff: the delays between the attempts of one operation.
#pragma once

#include <algorithm>
#include <utility>

#include "runtime/env.h"

namespace claudefs::runtime {

// The range from which a delay is drawn, in percent of its nominal value.
struct Jitter {
  u32 low = 75;
  u32 high = 125;
};

class Backoff {
 public:
  // Each nominal delay is `growth` percent of the one before, up to `max`.
  constexpr Backoff(Duration first, Duration max, u32 growth = 200)
      : first_(first), max_(max), delay_(first), growth_(growth) {
    CFS_CHECK(first > Duration() && first <= max && growth >= 100);
  }

  // Returns the delay before the next attempt, and lengthens the following one.
  Duration next() { return std::exchange(delay_, std::min(delay_ * growth_ / 100, max_)); }
  // The same with jitter, for callers that fail together and must not retry together.
  Duration next(Random& random, Jitter jitter = {}) {
    const auto ns = static_cast<u64>(next().count());
    return Duration(static_cast<i64>(random.between(ns * jitter.low / 100, ns * jitter.high / 100)));
  }
  void reset() { delay_ = first_; }

 private:
  Duration first_, max_, delay_;
  u32 growth_;
};

}  // namespace claudefs::runtime
