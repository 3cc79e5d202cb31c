#include "sim/detail/sim_io_reactor.h"

#include "sim/detail/sim_network.h"

namespace claudefs::sim {

using namespace runtime;

class SimIoReactor::OwnEnv final : public Env, public Network, public Transport, public Reactors {
 public:
  OwnEnv(Node& node, SimIoReactor& reactor, unsigned index)
      : node_(node), reactor_(reactor), index_(index), executor_(node, node.world().seed(), index) {}

  SimExecutor& executor() override { return executor_; }
  Random& random() override { return node_.random(); }
  Offload& offload() override { return node_.offload(); }
  Network& network() override { return *this; }
  Disk& disk() override { return node_.disk(); }

  Task<Result<std::unique_ptr<Stream>>> connect(std::string address) override {
    return node_.simulated_network().connect_on(&executor_, std::move(address));
  }
  Result<std::unique_ptr<Listener>> listen(std::string address) override {
    return node_.simulated_network().listen_on(executor_, address);
  }

  unsigned count() const override { return node_.reactors(); }
  unsigned own_index() const override { return index_; }
  IoReactor* at(unsigned index) override { return node_.simulated_network().at(index); }
  IoReactor& own() override { return reactor_; }

 private:
  Node& node_;
  SimIoReactor& reactor_;
  unsigned index_;
  SimExecutor executor_;
};

SimIoReactor::SimIoReactor(Node& node, unsigned index)
    : node_(node),
      env_(index == 0 ? nullptr : std::make_unique<OwnEnv>(node, *this, index)),
      executor_(env_ ? env_->executor() : static_cast<SimExecutor&>(node.executor())) {}
SimIoReactor::~SimIoReactor() = default;

Env& SimIoReactor::env() { return env_ ? static_cast<Env&>(*env_) : node_; }

void SimIoReactor::spawn(Task<void> task) {
  executor_.post_remote([this, task = std::make_shared<Task<void>>(std::move(task))] {
    if (!scope_) scope_.emplace(executor_);
    scope_->spawn(std::move(*task));
  });
}

}  // namespace claudefs::sim
