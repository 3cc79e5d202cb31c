// Limits a flow of bytes to a rate, by giving each transfer its own interval of time. The caller does the
// waiting, so that it can also wake for other reasons.
#pragma once

#include <algorithm>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::runtime {

class Pacer {
 public:
  // A caller that waits for `end` never exceeds the rate. One that waits for `begin` is a transfer ahead.
  struct Slot {
    Instant begin, end;
  };

  // Up to `burst` of idle time counts for later transfers. It also makes up for timers that fire late.
  constexpr explicit Pacer(Duration burst = {}) : burst_(burst) {}

  // `rate` is in bytes per second, and may differ between calls; 0: no limit.
  Slot reserve(Instant now, u64 bytes, u64 rate) {
    if (rate == 0) return {now, now};
    const Instant begin = std::max(free_at_, now - burst_);
    free_at_ = begin + time_for(bytes, rate);
    return {begin, free_at_};
  }

  static constexpr Duration time_for(u64 bytes, u64 rate) {
    return Duration(static_cast<i64>(__uint128_t{bytes} * 1'000'000'000 / rate));
  }

 private:
  Duration burst_;
  Instant free_at_{INT64_MIN};
};

}  // namespace claudefs::runtime
