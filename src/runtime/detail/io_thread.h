// A further reactor of a real process: a thread with its own ring.
#pragma once

#include <future>
#include <thread>

#include "runtime/detail/uring_loop.h"
#include "runtime/io_reactor.h"

namespace claudefs::runtime::detail {

class ReactorSet;

class IoThread final : public IoReactor {
 public:
  // Null if the system refuses the thread or its descriptors.
  static std::unique_ptr<IoThread> start(ReactorSet& set, unsigned index, const std::string& name);
  // Returns when its tasks are destroyed. Others may still post to it, without effect.
  void stop();
  ~IoThread() override;
  void spawn(Task<void> task) override { loop_->spawn_remote(std::move(task)); }
  UringLoop& executor() override { return *loop_; }
  Executor& main() override;
  Env& env() override { return *env_; }

 private:
  explicit IoThread(ReactorSet& set) : set_(set) {}
  void serve(unsigned index, const std::string& name);

  ReactorSet& set_;
  std::promise<bool> started_;
  std::promise<void> stopped_;
  std::future<void> has_stopped_ = stopped_.get_future();
  std::promise<void> released_;
  UringLoop* loop_ = nullptr;
  Env* env_ = nullptr;
  bool stopping_ = false;  // belongs to the thread
  std::thread thread_;
};

}  // namespace claudefs::runtime::detail
