// Enumerates the interleavings of coroutines. They stop at turn(), and the test lets one go on at a time.
//
// The newest waiter goes first, so without delays each call runs to its end. A delay moves that waiter behind
// all others. A run is thus named by the choice points at which it delays.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "runtime/sync.h"

namespace claudefs::access::fuse::testing {

using Delays = std::vector<std::size_t>;  // ascending

class Schedule {
 public:
  Schedule(runtime::Executor& executor, Delays delays) : executor_(executor), delays_(std::move(delays)) {}

  runtime::Task<void> turn(std::string what) {
    if (!is_choosing) co_return note(what);
    const auto waiter = std::make_shared<Waiter>(executor_, std::move(what));
    waiters_.push_back(waiter);
    co_await waiter->may_go.wait();
  }
  bool has_waiters() {
    std::erase_if(waiters_, [](const auto& waiter) { return waiter.expired(); });  // its process has died
    return !waiters_.empty();
  }
  // Requires has_waiters().
  void step() {
    while (waiters_.size() > 1 && std::ranges::binary_search(delays_, choice_points_++)) {
      waiters_.push_front(waiters_.back());
      waiters_.pop_back();
    }
    const auto at = ++steps_ % kOldestGoesEvery == 0 ? waiters_.begin() : waiters_.end() - 1;
    const std::shared_ptr<Waiter> next = at->lock();
    waiters_.erase(at);
    note(next->what);
    next->may_go.set();
  }
  void note(const std::string& what) { trace_ += "  " + what + "\n"; }
  const std::string& trace() const { return trace_; }
  std::size_t choice_points() const { return choice_points_; }

  bool is_choosing = false;  // if not, turn() does not wait

 private:
  static constexpr std::size_t kOldestGoesEvery = 100;  // steps, since the others may be polling for it
  struct Waiter {
    Waiter(runtime::Executor& executor, std::string text) : may_go(executor), what(std::move(text)) {}
    runtime::Event may_go;
    std::string what;
  };
  runtime::Executor& executor_;
  const Delays delays_;
  std::deque<std::weak_ptr<Waiter>> waiters_;
  std::size_t steps_ = 0, choice_points_ = 0;
  std::string trace_;
};

// Depth first, over all runs with up to `max_delays`. `run` returns its number of choice points, or nothing
// to end the search. Returns false in that case.
using RunWithDelays = std::function<std::optional<std::size_t>(const Delays&)>;
inline bool enumerate(const RunWithDelays& run, std::size_t max_delays, Delays delays = {}) {
  const std::optional<std::size_t> choice_points = run(delays);
  if (!choice_points || delays.size() == max_delays) return choice_points.has_value();
  delays.push_back(delays.empty() ? 0 : delays.back() + 1);
  for (; delays.back() < *choice_points; ++delays.back())
    if (!enumerate(run, max_delays, delays)) return false;
  return true;
}

}  // namespace claudefs::access::fuse::testing
