// Slows down background work: it runs at full speed while no client moves data through this node, and at a
// limited rate while one does.
#pragma once

#include "runtime/env.h"
#include "runtime/pacer.h"
#include "runtime/scope.h"

namespace claudefs::data {

class Throttle {
 public:
  using Admit = std::function<runtime::Task<void>(u64 bytes)>;
  explicit Throttle(runtime::Env& env, Admit admit = {}) : env_(env), admit_(std::move(admit)) {}
  static constexpr u64 kBusyRate = 48_MiB;  // bytes a second; the least default
  static constexpr u64 kIdleRate = 2_GiB;
  static constexpr runtime::Duration kBusyFor = std::chrono::milliseconds(300);

  // `rate` 0: enough to rewrite a node of this capacity in a day.
  void set_busy_rate(u64 rate, u64 capacity) {
    busy_rate_ = rate != 0 ? rate : std::max(kBusyRate, capacity / 86'400);
  }
  // Call this when a client's call has moved bytes.
  void note_foreground() { foreground_at_ = env_.now(); }
  bool busy() const { return env_.now() - foreground_at_ < kBusyFor; }
  // Waits until background work on so many bytes may begin.
  runtime::Task<void> pay(u64 bytes) {
    if (admit_) co_await admit_(bytes);
    const u64 rate = busy() ? busy_rate_ : std::max(busy_rate_, kIdleRate);
    const runtime::Instant begin = pacer_.reserve(env_.now(), bytes, rate).begin;
    if (begin > env_.now()) co_await env_.executor().sleep(begin - env_.now());
  }

 private:
  runtime::Env& env_;
  Admit admit_;
  u64 busy_rate_ = kBusyRate;
  runtime::Instant foreground_at_{INT64_MIN / 2};
  runtime::Pacer pacer_;
};

// Bytes a second over the last while.
class RateMeter {
 public:
  explicit RateMeter(runtime::Env& env) : env_(&env) {}
  void add(u64 bytes) {
    turn();
    current_ += bytes;
    total_ += bytes;
  }
  u64 total() const { return total_; }
  u64 per_second() {
    turn();
    const i64 ns = kWindow.count() + (env_->now() - began_).count();
    return static_cast<u64>(static_cast<double>(former_ + current_) * 1e9 / static_cast<double>(ns));
  }

 private:
  static constexpr runtime::Duration kWindow = std::chrono::seconds(5);
  void turn() {
    if (env_->now() - began_ < kWindow) return;
    former_ = env_->now() - began_ < 2 * kWindow ? current_ : 0;
    current_ = 0;
    began_ = env_->now();
  }
  runtime::Env* env_;
  runtime::Instant began_{INT64_MIN / 2};
  u64 former_ = 0, current_ = 0, total_ = 0;
};

}  // namespace claudefs::data
