#include "sim/detail/sim_executor.h"

namespace claudefs::sim {

using namespace runtime;

namespace {
constexpr std::int64_t kWorldBegins = 1'800'000'000'000'000'000;  // wall clock, in 2027
}

SimExecutor::SimExecutor(Node& node, u64 seed, unsigned reactor)
    : owner_(node),
      reactor_(reactor),
      id_{reactor == 0 ? this : &node.executor(), this},
      schedule_(seed, "schedule", node.index() + (u64{reactor} << 32)),
      skew_(0),
      drift_(0) {
  const Duration most = node.world().faults().clock_skew_max;
  skew_ = schedule_.between_times(0ns, most * 2) - most;
  // A machine has one clock, and a further reactor may start after the faults have changed.
  if (reactor != 0) {
    drift_ = static_cast<const SimExecutor&>(node.executor()).drift_;
    return;
  }
  const u32 drift_most = node.world().faults().clock_drift_max;
  RandomStream stream(seed, "drift", node.index());
  drift_ = static_cast<i64>(stream.between(0, 2 * u64{drift_most})) - drift_most;
}

Instant SimExecutor::when_it_shows(Instant due) const {
  if (drift_ == 0 || due == Instant::never()) return due;
  Instant at{static_cast<i64>(static_cast<__int128>(due.ns) * 1'000'000 / (1'000'000 + drift_))};
  while (shown_at(at) < due) ++at.ns;
  return at;
}

WallTime SimExecutor::wall_now() const {
  return reactor_ == 0 ? WallTime{kWorldBegins + now().ns + skew_.count()} : id_.main->wall_now();
}

void SimExecutor::post(WaitNode& node) {
  if (!owner_.is_up()) return;
  check_owner();
  ready_.push_back(node);
  if (!running_) plan_turn();
}

void SimExecutor::plan_turn() {
  if (turn_planned_ || ready_.empty()) return;
  turn_planned_ = true;
  World& world = owner_.world();
  const Instant at = world.now() + schedule_.between_times(20ns, 400ns) * owner_.slowness();
  world.schedule(std::max(at, blocked_until_), &owner_, kind(World::EventKind::turn),
                 [this] { take_turn(); });
}

void SimExecutor::take_turn() {
  turn_planned_ = false;
  if (ready_.empty()) return;  // the frame was destroyed meanwhile
  if (is_blocked()) return plan_turn();
  const runtime::detail::RunningAs running(id_);
  WaitNode& node = ready_.front();
  node.unlink();
  running_ = true;
  node.resume();
  running_ = false;
  plan_turn();
}

void SimExecutor::arm(TimerNode& node) {
  CFS_CHECK(!node.armed_);
  if (!owner_.is_up()) return;
  check_owner();
  node.armed_ = true;
  node.sequence = ++timer_sequence_;
  const u64 sequence = node.sequence;
  const World::Scheduled event = owner_.world().schedule(
      when_it_shows(node.due), &owner_, kind(World::EventKind::timer), [this, sequence] { fire(sequence); });
  timers_.emplace(sequence, Armed{&node, event});
}

void SimExecutor::disarm(TimerNode& node) {
  if (!node.armed_) return;
  node.armed_ = false;
  const auto found = timers_.find(node.sequence);
  CFS_CHECK(found != timers_.end());
  owner_.world().unschedule(found->second.event);
  timers_.erase(found);
}

void SimExecutor::fire(u64 sequence) {
  const auto found = timers_.find(sequence);
  CFS_CHECK(found != timers_.end());
  if (is_blocked()) {
    found->second.event = owner_.world().schedule(blocked_until_, &owner_, kind(World::EventKind::timer),
                                                  [this, sequence] { fire(sequence); });
    return;
  }
  const runtime::detail::RunningAs running(id_);
  TimerNode& node = *found->second.node;
  timers_.erase(found);
  node.armed_ = false;
  node.fire();
}

void SimExecutor::post_remote(std::function<void()> work) {
  if (!owner_.is_up()) return;
  constexpr u32 kAsleepPerMillion = 100'000;
  const Duration max_delay = schedule_.chance(kAsleepPerMillion) ? 200us : 10us;
  mailbox_.push_back(std::move(work));
  World& world = owner_.world();
  world.schedule(world.now() + schedule_.between_times(100ns, max_delay), &owner_,
                 kind(World::EventKind::remote), [this] { take_remote(); });
}

void SimExecutor::take_remote() {
  if (mailbox_.empty()) return;
  if (is_blocked()) {
    owner_.world().schedule(blocked_until_, &owner_, kind(World::EventKind::remote),
                            [this] { take_remote(); });
    return;
  }
  const runtime::detail::RunningAs running(id_);
  const std::function<void()> work = std::move(mailbox_.front());
  mailbox_.pop_front();
  work();
}

void SimExecutor::crash() {
  CFS_CHECK(!running_);  // a coroutine cannot crash its own node: use World::after
  while (!ready_.empty()) ready_.front().unlink();
  for (auto& [sequence, armed] : timers_) armed.node->armed_ = false;
  timers_.clear();
  turn_planned_ = false;
  blocked_until_ = {};
  const auto dropped = std::exchange(mailbox_, {});
}

Task<void> SimOffload::run(std::function<void()> work) {
  co_await running_executor(node_).sleep(stream_.between_times(1us, 200us));
  work();
}

}  // namespace claudefs::sim
