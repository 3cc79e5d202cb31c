// A node's I/O reactors. Their tasks start after random delays, so they interleave with the main reactor's in
// any order, and in the same one for the same seed.
#pragma once

#include <optional>

#include "runtime/io_reactor.h"
#include "runtime/scope.h"
#include "sim/node.h"

namespace claudefs::sim {

class SimIoReactor final : public runtime::IoReactor {
 public:
  SimIoReactor(Node& node, runtime::Executor& executor)
      : node_(node), executor_(executor), delays_(node.world().seed(), "io reactor", node.index()) {}
  void spawn(runtime::Task<void> task) override {
    if (!node_.is_up()) return;
    if (!scope_) scope_.emplace(executor());
    scope_->spawn(start_later(std::move(task)));
  }
  runtime::Executor& executor() override { return executor_; }
  runtime::Executor& main() override { return node_.executor(); }
  void destroy_tasks() { scope_.reset(); }

 private:
  runtime::Task<void> start_later(runtime::Task<void> task) {
    co_await executor().sleep(delays_.between_times(runtime::Duration(100), std::chrono::microseconds(200)));
    co_await std::move(task);
  }

  Node& node_;
  runtime::Executor& executor_;
  RandomStream delays_;
  std::optional<runtime::Scope> scope_;
};

}  // namespace claudefs::sim
