#include "cluster/agreed_clock.h"

#include <algorithm>
#include <limits>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::cluster {

using runtime::Duration;
using runtime::Instant;
using runtime::WallTime;

namespace {
// A smaller change is not published, so that the followers keep their cache line.
constexpr i64 kOffsetResolution = 100'000;

template <class Clock>
class ClockedExecutor final : public runtime::Executor {
 public:
  ClockedExecutor(runtime::Executor& executor, Clock clock) : executor_(executor), clock_(clock) {}
  void post(runtime::WaitNode& node) override { executor_.post(node); }
  void arm(runtime::TimerNode& node) override { executor_.arm(node); }
  void disarm(runtime::TimerNode& node) override { executor_.disarm(node); }
  Instant now() const override { return executor_.now(); }
  WallTime wall_now() const override { return clock_(); }
  void post_remote(std::function<void()> work) override { executor_.post_remote(std::move(work)); }

 private:
  runtime::Executor& executor_;
  Clock clock_;
};

// A reactor's Env, except for the time of day.
template <class Clock>
class ClockedEnv final : public runtime::Env {
 public:
  ClockedEnv(runtime::Env& env, Clock clock) : env_(env), executor_(env.executor(), clock) {}
  runtime::Executor& executor() override { return executor_; }
  runtime::Random& random() override { return env_.random(); }
  runtime::Offload& offload() override { return env_.offload(); }
  runtime::Network& network() override { return env_.network(); }
  runtime::Disk& disk() override { return env_.disk(); }

 private:
  runtime::Env& env_;
  ClockedExecutor<Clock> executor_;
};

template <class Clock>
std::unique_ptr<runtime::Env> with_clock(runtime::Env& env, Clock clock) {
  return std::make_unique<ClockedEnv<Clock>>(env, clock);
}

double seconds(Duration time) { return std::chrono::duration<double>(time).count(); }
}  // namespace

AgreedClock::AgreedClock(runtime::Env& env, std::size_t founders)
    : env_(env), stands_alone_(founders <= 1), agreed_env_(with_clock(env, [this] { return now(); })) {}
AgreedClock::~AgreedClock() = default;

runtime::Env& AgreedClock::env() { return *agreed_env_; }
std::unique_ptr<runtime::Env> AgreedClock::follow(runtime::Env& env) const {
  return with_clock(env, [this, &env] {
    return WallTime{env.now().ns + published_offset_.load(std::memory_order_relaxed)};
  });
}

WallTime AgreedClock::now() {
  const i64 offset = agreed_offset();
  if (std::abs(offset - published_offset_.load(std::memory_order_relaxed)) > kOffsetResolution)
    published_offset_.store(offset, std::memory_order_relaxed);
  return {env_.now().ns + offset};
}

void AgreedClock::resume_from(WallTime last_stamp) {
  const i64 last = last_stamp.ns - env_.now().ns;
  const i64 own = own_offset();
  if (!stands_alone_ || !can_be_right(own) || own - last > Duration(kRestMost).count()) trusted_ = last;
}

void AgreedClock::observe(NodeId node, WallTime theirs, Instant at) {
  others_[node] = theirs.ns - at.ns;
  tell_if_left_out(node, !can_be_right(others_[node]));
  sorted_.clear();
  for (const auto& [id, offset] : others_)
    if (can_be_right(offset)) sorted_.push_back(offset);
  std::ranges::sort(sorted_);
  tell_of_own_skew();
}

std::optional<Duration> AgreedClock::skew_of(NodeId node) {
  const auto other = others_.find(node);
  if (other == others_.end()) return std::nullopt;
  return Duration(other->second - agreed_offset());
}
Duration AgreedClock::own_skew() { return Duration(own_offset() - agreed_offset()); }

i64 AgreedClock::own_offset() const { return env_.wall_now().ns - env_.now().ns; }

bool AgreedClock::can_be_right(i64 offset) const {
  constexpr std::chrono::sys_days kEarliest = kReleaseYear / std::chrono::January / 1;
  return env_.now().ns + offset >= Duration(kEarliest.time_since_epoch()).count();
}

// The middle one of all clocks, including ours; if their number is even, the earlier of the two in the
// middle. So our own clock is used as long as it lies between two others. Clocks that cannot be right are
// left out. If that leaves none, the time goes on from where it was.
i64 AgreedClock::agreed_offset() {
  const i64 own = own_offset();
  if (CFS_MUTANT(cluster_clock_of_one)) return own;
  const bool own_counts = can_be_right(own);
  tell_if_left_out(NodeId{}, !own_counts);
  if (sorted_.empty() && !own_counts) return trusted_.value_or(own);
  if (others_.empty()) return offset_without_others();
  if (sorted_.empty()) {
    trusted_ = own;
  } else if (!own_counts) {
    trusted_ = sorted_[(sorted_.size() - 1) / 2];
  } else {
    const std::size_t middle = sorted_.size() / 2;
    const i64 earliest = middle == 0 ? std::numeric_limits<i64>::min() : sorted_[middle - 1];
    trusted_ = std::clamp(own, earliest, sorted_[middle]);
    if (own - *trusted_ > Duration(std::chrono::minutes(1)).count())
      CFS_PROBE(cluster_clock_overruled, "a node's clock is far ahead of the one that most nodes agree on");
  }
  return *trusted_;
}

i64 AgreedClock::offset_without_others() {
  const i64 own = own_offset();
  // The other nodes will tell their time before they let this one lead.
  if (!stands_alone_) return std::min(own, trusted_.value_or(own));
  if (trusted_ && own - *trusted_ > Duration(kLeapMost).count()) {
    if (!doubted_) {
      CFS_PROBE(cluster_clock_doubted, "the clock of a node that stands alone leaps far ahead");
      log::warn("cluster",
                "this machine's clock leapt ahead; stamps follow it in two minutes if it stays there",
                {log::kv("seconds", seconds(Duration(own - *trusted_)))});
      doubted_ = env_.now();
    }
    if (env_.now() - *doubted_ < kDoubtTime) return *trusted_;
  }
  doubted_.reset();
  trusted_ = own;
  return own;
}

void AgreedClock::tell_of_own_skew() {
  const Duration skew = own_skew();
  const bool disagrees = can_be_right(own_offset()) && (skew > kSkewAllowed || skew < -kSkewAllowed);
  if (disagrees == disagrees_) return;
  disagrees_ = disagrees;
  if (disagrees)
    log::warn(
        "cluster",
        "this machine's clock differs from those of the other nodes, which are followed; set it, and let "
        "NTP keep it (`timedatectl set-ntp true`)",
        {log::kv("seconds_ahead", seconds(skew))});
  else
    log::info("cluster", "this machine's clock agrees with those of the other nodes again");
}

void AgreedClock::tell_if_left_out(NodeId node, bool left_out) {
  if (!left_out) {
    left_out_.erase(node);
    return;
  }
  if (!left_out_.insert(node).second) return;
  log::warn("cluster",
            "a clock shows a time before this release was made and is left out; set it, and let NTP keep it "
            "(`timedatectl set-ntp true`)",
            {log::kv("node", node == NodeId{} ? "this one" : fmt::format("{}", node))});
}

}  // namespace claudefs::cluster
