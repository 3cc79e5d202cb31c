// One reactor of a node. Each has its own executor, so their tasks interleave in any order, and in the same
// one for the same seed.
#pragma once

#include <optional>

#include "runtime/reactors.h"
#include "runtime/scope.h"
#include "runtime/transport.h"
#include "sim/detail/sim_executor.h"

namespace claudefs::sim {

class SimIoReactor final : public runtime::IoReactor {
 public:
  SimIoReactor(Node& node, unsigned index);
  ~SimIoReactor() override;
  void spawn(runtime::Task<void> task) override;
  SimExecutor& executor() override { return executor_; }
  runtime::Executor& main() override { return node_.executor(); }
  runtime::Env& env() override;
  void destroy_tasks() { scope_.reset(); }

 private:
  class OwnEnv;

  Node& node_;
  std::unique_ptr<OwnEnv> env_;  // null: this is the main reactor, whose Env is the node
  SimExecutor& executor_;
  std::optional<runtime::Scope> scope_;
};

}  // namespace claudefs::sim
