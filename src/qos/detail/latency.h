// Latency targets: their attainment, and how far other work is slowed for them. Both advance once a second.
#pragma once

#include <algorithm>
#include <deque>

#include "qos/messages.h"

namespace claudefs::qos {

enum class Pressure : u8 { none, hold, back_off };

class LatencyWindow {
 public:
  void add(const LatencyCounts& counts) { current_ += counts; }
  // Others are left alone until half of the minute's allowance of slow operations is used.
  Pressure end_second() {
    seconds_.push_back(std::exchange(current_, {}));
    if (seconds_.size() > kSeconds) seconds_.pop_front();
    if (const LatencyCounts all = sum(); all.slow * 200 <= all.operations) return Pressure::none;
    return seconds_.back().misses_target() ? Pressure::back_off : Pressure::hold;
  }
  LatencyCounts sum() const {
    LatencyCounts all;
    for (const LatencyCounts& second : seconds_) all += second;
    return all;
  }
  bool needs_alert() const {
    return sum().misses_target() &&
           std::ranges::count_if(seconds_, &LatencyCounts::misses_target) >= kAlertSeconds;
  }

 private:
  static constexpr std::size_t kSeconds = 60;
  static constexpr int kAlertSeconds = 10;  // backing off has had its full effect by then
  LatencyCounts current_;
  std::deque<LatencyCounts> seconds_;
};

class Backoff {
 public:
  // Returns the new cap for best-effort work, which has run at `rate`. 0: none.
  double update(Pressure pressure, double rate, Resource resource) {
    const double lowest = resource == Resource::ops ? kMinOperations : kMinBytes;
    if (pressure == Pressure::back_off && rate > lowest) {
      peak_ = std::max(peak_, rate);
      cap_ = std::max({(cap_ == 0 ? rate : std::min(cap_, rate)) / 2, peak_ / kMaxSlowdown, lowest});
    } else if (pressure == Pressure::none) {
      cap_ *= kRecovery;
      if (cap_ > 2 * peak_) *this = {};
    }
    return cap_;
  }

 private:
  // An impossible target must not stop the cluster.
  static constexpr double kMaxSlowdown = 16, kMinOperations = 50, kMinBytes = 1 << 20;
  static constexpr double kRecovery = 1.1;
  double cap_ = 0, peak_ = 0;
};

}  // namespace claudefs::qos
