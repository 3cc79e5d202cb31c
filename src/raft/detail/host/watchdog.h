// Sends a node's heartbeats from another thread while its main reactor is blocked, as in a cold read:
// docs/architecture/reactors.md, "A slow store".
#pragma once

#include <atomic>

#include "net/one_way_stream.h"

namespace claudefs::raft {

class Watchdog {
 public:
  // `client` must outlive it.
  Watchdog(runtime::Env& env, net::Client& client, u64 boot, runtime::Duration interval);
  ~Watchdog() { stop(); }
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;

  // Keeps a connection to the peer's current address.
  void add_peer(std::function<std::string()> address);
  // Call it once in each interval. Returns the time since the last call if it sent heartbeats meanwhile.
  std::optional<runtime::Duration> tick(runtime::Instant now);
  void stop();

 private:
  struct Shared {
    u64 boot;
    runtime::Duration interval;
    std::atomic<runtime::Instant> last_tick;
    std::atomic<bool> was_blocked = false;
    std::atomic<bool> stopped = false;
  };
  runtime::Task<void> stay_connected(std::function<std::string()> address);
  static runtime::Task<Result<void>> serve(runtime::Executor* executor, std::shared_ptr<Shared> shared,
                                           net::OneWayStream stream);
  static runtime::Task<void> send_heartbeats(runtime::Executor* executor, Shared* shared,
                                             net::OneWayStream* stream);

  runtime::Env& env_;
  net::Client& client_;
  std::shared_ptr<Shared> shared_;
  std::optional<runtime::Scope> scope_;  // none after stop()
};

}  // namespace claudefs::raft
