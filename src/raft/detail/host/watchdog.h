// Sends a node's heartbeats from another thread while one of its reactors is blocked:
// docs/architecture/reactors.md, "A slow store".
#pragma once

#include "net/one_way_stream.h"
#include "raft/detail/host/node_state.h"

namespace claudefs::raft {

class Watchdog {
 public:
  // `client` must outlive it.
  Watchdog(runtime::Env& env, net::Client& client, std::shared_ptr<NodeState> node);
  ~Watchdog() { stop(); }
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;

  // Keeps a connection to the peer's current address.
  void add_peer(std::function<std::string()> address);
  void stop();

 private:
  struct Shared {
    std::shared_ptr<NodeState> node;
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
