#include "raft/detail/host/watchdog.h"

#include "base/mutant.h"
#include "raft/detail/host/wire_messages.h"
#include "runtime/io_reactor.h"
#include "runtime/rounds.h"

namespace claudefs::raft {
namespace {
constexpr runtime::Duration kReconnectEvery = std::chrono::seconds(2);
// A peer rejects an outdated hello only at the next message. That must not be one that counts.
constexpr runtime::Duration kIdleHeartbeatEvery = std::chrono::seconds(5);
}  // namespace

Watchdog::Watchdog(runtime::Env& env, net::Client& client, std::shared_ptr<NodeState> node)
    : env_(env),
      client_(client),
      shared_(new Shared{std::move(node)}),
      scope_(std::in_place, env.executor()) {}

void Watchdog::add_peer(std::function<std::string()> address) {
  if (scope_ && env_.network().watchdog_reactor() != nullptr)
    scope_->spawn(stay_connected(std::move(address)));
}

void Watchdog::stop() {
  shared_->stopped = true;
  scope_.reset();
}

runtime::Task<void> Watchdog::stay_connected(std::function<std::string()> address) {
  runtime::IoReactor* const reactor = env_.network().watchdog_reactor();
  for (;;) {
    co_await runtime::sleep_until_round(env_.executor(), kReconnectEvery);
    Result<net::OneWayStream> stream = co_await net::OneWayStream::open(&client_, address(), reactor);
    if (stream) (void)co_await reactor->run(serve(&reactor->executor(), shared_, std::move(*stream)));
  }
}

runtime::Task<Result<void>> Watchdog::serve(runtime::Executor* executor, std::shared_ptr<Shared> shared,
                                            net::OneWayStream stream) {
  runtime::Scope sender(*executor);
  sender.spawn(send_heartbeats(executor, shared.get(), &stream));
  co_await stream.wait_until_closed();
  co_return Result<void>();
}

runtime::Task<void> Watchdog::send_heartbeats(runtime::Executor* executor, Shared* shared,
                                              net::OneWayStream* stream) {
  NodeState& node = *shared->node;
  const runtime::Duration threshold = node.block_threshold();
  for (runtime::Instant last_sent = executor->now(); !shared->stopped;) {
    const runtime::Instant now = executor->now(), last_tick = node.oldest_tick(now);
    const bool blocked = now - last_tick >= threshold && !CFS_MUTANT(raft_host_watchdog_is_silent);
    if (blocked || now - last_sent >= kIdleHeartbeatEvery) {
      WatchdogHeartbeat heartbeat{.boot = node.boot};
      if (blocked) {
        heartbeat.blocked_ms = static_cast<u64>((now - last_tick) / std::chrono::milliseconds(1));
        for (NodeState::Slot& slot : node.slots)
          if (slot.last_tick.load() <= now - threshold) slot.was_blocked = true;
      }
      if (!co_await stream->send(WatchdogHeartbeat::kMethod, wire::encode(heartbeat))) break;
      last_sent = now;
    }
    co_await executor->sleep_until(now < last_tick + threshold ? last_tick + threshold : now + node.interval);
  }
  stream->close();
}

}  // namespace claudefs::raft
