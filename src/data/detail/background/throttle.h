// Slows down background work: it runs at full speed while no client moves data through this node, and at a
// limited rate while one does.
#pragma once

#include <atomic>

#include "data/detail/background/budget.h"
#include "runtime/env.h"
#include "runtime/pacer.h"
#include "runtime/scope.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {

class Throttle {
 public:
  using Admit = std::function<runtime::Task<void>(u64 bytes)>;
  struct Shared;
  using SharedPtr = std::shared_ptr<Shared>;
  // Each reactor has its own. Those of one node have the same `shared`, and so one rate.
  explicit Throttle(runtime::Env& env, Admit admit = {}, SharedPtr shared = {})
      : env_(env),
        admit_(std::move(admit)),
        shared_(shared ? std::move(shared) : std::make_shared<Shared>()) {}
  const SharedPtr& shared() const { return shared_; }

  static constexpr u64 kBusyRate = 48_MiB;  // bytes a second; the least default
  static constexpr runtime::Duration kBusyFor = std::chrono::milliseconds(300);

  struct Shared {
    std::atomic<u64> busy_rate = kBusyRate, idle_rate = BackgroundBudget().idle_rate;
    std::atomic<i64> foreground_at = INT64_MIN / 2;
    runtime::ThreadLock lock;  // for `pacer`
    runtime::Pacer pacer;
  };

  // `rate` 0: enough to rewrite a node of this capacity in a day.
  void set_busy_rate(u64 rate, u64 capacity) {
    shared_->busy_rate = rate != 0 ? rate : std::max(kBusyRate, capacity / 86'400);
  }
  void set_idle_rate(u64 rate) { shared_->idle_rate = rate; }
  // Call this when a client's call has moved bytes.
  void note_foreground() {
    // Rarely, so that the reactors do not contend for the cache line.
    if (idle_for() > kBusyFor / 64) shared_->foreground_at.store(env_.now().ns, std::memory_order_relaxed);
  }
  bool busy() const { return idle_for() < kBusyFor; }

  // Waits until background work on so many bytes may begin.
  runtime::Task<void> pay(u64 bytes) {
    if (admit_) co_await admit_(bytes);
    const runtime::Instant begin = reserve(bytes);
    if (begin > env_.now()) co_await env_.executor().sleep(begin - env_.now());
  }

 private:
  runtime::Duration idle_for() const {
    return env_.now() - runtime::Instant{shared_->foreground_at.load(std::memory_order_relaxed)};
  }
  runtime::Instant reserve(u64 bytes) {
    const u64 rate = std::max<u64>(shared_->busy_rate, busy() ? 0 : shared_->idle_rate.load());
    const std::lock_guard held(shared_->lock);
    return shared_->pacer.reserve(env_.now(), bytes, rate).begin;
  }

  runtime::Env& env_;
  Admit admit_;
  const SharedPtr shared_;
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
