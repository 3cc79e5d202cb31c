// A node's view of the world's event queue.
#pragma once

#include <deque>
#include <unordered_map>

#include "runtime/running_reactor.h"
#include "runtime/sync.h"
#include "sim/node.h"

namespace claudefs::sim {

class SimExecutor final : public runtime::Executor {
 public:
  static constexpr unsigned kWatchdog = 1u << 16;
  SimExecutor(Node& node, u64 seed, unsigned reactor = 0);
  void post(runtime::WaitNode& node) override;
  void arm(runtime::TimerNode& node) override;
  void disarm(runtime::TimerNode& node) override;
  runtime::Instant now() const override { return shown_at(owner_.world().now()); }
  runtime::WallTime wall_now() const override;
  void post_remote(std::function<void()> work) override;

  void jump_clock(runtime::Duration by) { skew_ += by; }
  void block_until(runtime::Instant world_time) { blocked_until_ = world_time; }
  void check_owner() const { CFS_CHECK(!runtime::detail::is_sibling_of_running(id_)); }

  // Forgets everything that is ready, armed or posted. Do not call this inside a coroutine of the node.
  void crash();

 private:
  // What the node's clock shows at a moment of the world; and the first moment at which it shows `due`.
  runtime::Instant shown_at(runtime::Instant world) const {
    if (drift_ == 0) return world;
    return {world.ns + static_cast<i64>(static_cast<__int128>(world.ns) * drift_ / 1'000'000)};
  }
  runtime::Instant when_it_shows(runtime::Instant due) const;
  World::EventKind kind(World::EventKind usual) const {
    return reactor_ == kWatchdog ? World::EventKind::watchdog : usual;
  }
  void plan_turn();
  void take_turn();
  void fire(u64 sequence);
  void take_remote();
  bool is_blocked() const { return blocked_until_ > owner_.world().now(); }

  struct Armed {
    runtime::TimerNode* node;
    World::Scheduled event;
  };
  Node& owner_;
  unsigned reactor_;
  runtime::detail::ReactorId id_;
  runtime::Instant blocked_until_;
  RandomStream schedule_;
  runtime::Duration skew_;
  i64 drift_;  // millionths
  runtime::WaitList ready_;
  std::unordered_map<u64, Armed> timers_;  // by TimerNode::sequence
  std::deque<std::function<void()>> mailbox_;
  u64 timer_sequence_ = 0;
  bool turn_planned_ = false;
  bool running_ = false;
};

// That of the node's running reactor; otherwise that of its main reactor.
inline runtime::Executor& running_executor(Node& node) {
  const runtime::detail::ReactorId& running = runtime::detail::running_reactor;
  return running.main == &node.executor() ? *running.executor : node.executor();
}

// The kernel may wake any reactor's task.
inline void wake_from_kernel(runtime::Condition& condition) {
  const runtime::detail::RunningAs kernel({});
  condition.notify_all();
}

class SimOffload final : public runtime::Offload {
 public:
  SimOffload(Node& node, u64 seed) : node_(node), stream_(seed, "offload", node.index()) {}
  // Runs the work inside the simulation, after a random time.
  runtime::Task<void> run(std::function<void()> work) override;

 private:
  Node& node_;
  RandomStream stream_;
};

}  // namespace claudefs::sim
