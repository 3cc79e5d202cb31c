// A node's interface to the simulated network.
#pragma once

#include <map>

#include "runtime/transport.h"
#include "sim/detail/sim_connection.h"
#include "sim/detail/sim_executor.h"
#include "sim/detail/sim_io_reactor.h"

namespace claudefs::sim {

class SimNetwork final : public runtime::Network, public runtime::Transport, public runtime::Reactors {
 public:
  explicit SimNetwork(Node& node) : node_(node) {}
  runtime::Task<Result<std::unique_ptr<runtime::Stream>>> connect(std::string address) override {
    return connect_on(&node_.executor(), std::move(address));
  }
  Result<std::unique_ptr<runtime::Listener>> listen(std::string address) override {
    return listen_on(node_.executor(), address);
  }
  runtime::Task<Result<std::unique_ptr<runtime::Stream>>> connect_on(runtime::Executor* executor,
                                                                     std::string address);
  Result<std::unique_ptr<runtime::Listener>> listen_on(runtime::Executor& executor,
                                                       const std::string& address);

  unsigned io_reactors() const override { return count() - 1; }
  // A node with one reactor stands for a process that gets no further thread.
  runtime::IoReactor* watchdog_reactor() override {
    return io_reactors() == 0 ? nullptr : &reactor(SimExecutor::kWatchdog);
  }
  unsigned count() const override { return node_.reactors(); }
  unsigned own_index() const override { return 0; }
  SimIoReactor* at(unsigned index) override {
    CFS_CHECK(index < count());
    return &reactor(index);
  }
  runtime::IoReactor& own() override { return reactor(0); }
  void stop_io_reactors();

  bool listens(u16 port) const { return listening_.contains(port); }
  void crash();
  void reset_connections_to(const Node& other);
  u64 connections_with(const Node& other) const;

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
  SimIoReactor& reactor(unsigned index) { return reactors_.try_emplace(index, node_, index).first->second; }

  Node& node_;
  std::map<unsigned, SimIoReactor> reactors_;
  std::map<u16, std::shared_ptr<AcceptQueue>> listening_;
  std::map<u64, std::weak_ptr<SimConnection>> connections_;  // in the order in which they were made
  u64 connection_count_ = 0;
  u16 last_port_ = 40'000;
};

}  // namespace claudefs::sim
