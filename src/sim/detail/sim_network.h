// A node's interface to the simulated network.
#pragma once

#include <map>

#include "runtime/transport.h"
#include "sim/detail/sim_connection.h"
#include "sim/detail/sim_executor.h"
#include "sim/detail/sim_io_reactor.h"

namespace claudefs::sim {

class SimNetwork final : public runtime::Network, public runtime::Transport {
 public:
  explicit SimNetwork(Node& node) : node_(node) {}
  runtime::Task<Result<std::unique_ptr<runtime::Stream>>> connect(std::string address) override;
  Result<std::unique_ptr<runtime::Listener>> listen(std::string address) override;
  unsigned io_reactors() const override { return node_.reactors() - 1; }
  runtime::IoReactor* next_io_reactor() override { return io_reactors() == 0 ? nullptr : &io_reactor_; }
  // A node with one reactor stands for a process that gets no further thread.
  runtime::IoReactor* watchdog_reactor() override { return io_reactors() == 0 ? nullptr : &watchdog_; }
  void stop_io_reactors() {
    watchdog_executor_.crash();
    watchdog_.destroy_tasks();
    io_reactor_.destroy_tasks();
  }

  bool listens(u16 port) const { return listening_.contains(port); }
  void crash();
  void reset_connections_to(const Node& other);

 private:
  class AcceptQueue;
  class ListenerDoor;
  struct Target {
    Node* node = nullptr;
    u16 port = 0;
  };
  Result<Target> find_target(const std::string& address);
  std::shared_ptr<SimConnection> make_connection(Node& to, u16 port);
  u16 next_port();

  Node& node_;
  SimIoReactor io_reactor_{node_, node_.executor()};
  SimExecutor watchdog_executor_{node_, node_.world().seed(), true};
  SimIoReactor watchdog_{node_, watchdog_executor_};
  std::map<u16, std::shared_ptr<AcceptQueue>> listening_;
  std::map<u64, std::weak_ptr<SimConnection>> connections_;  // in the order in which they were made
  u64 connection_count_ = 0;
  u16 last_port_ = 40'000;
};

}  // namespace claudefs::sim
