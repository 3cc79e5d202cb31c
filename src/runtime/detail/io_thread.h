// The IoReactor of real processes: a thread with its own ring.
#pragma once

#include <future>
#include <thread>

#include "runtime/detail/uring_loop.h"
#include "runtime/io_reactor.h"

namespace claudefs::runtime::detail {

class IoThread final : public IoReactor {
 public:
  // Null if the system refuses the thread or its descriptors.
  static std::unique_ptr<IoThread> start(UringLoop& main, const std::string& name);
  ~IoThread() override;
  void spawn(Task<void> task) override;
  UringLoop& executor() override { return *loop_; }
  Executor& main() override { return main_; }

 private:
  explicit IoThread(UringLoop& main) : main_(main) {}
  void serve(const std::string& name);

  UringLoop& main_;
  std::promise<bool> started_;
  std::promise<void> stop_posted_;
  UringLoop* loop_ = nullptr;
  Scope* scope_ = nullptr;  // this and `stopping_` belong to the thread
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace claudefs::runtime::detail
