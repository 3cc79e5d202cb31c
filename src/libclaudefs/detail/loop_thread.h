// Reactors on threads of their own, inside a program that knows nothing of them.
//
// The threads take no signals. fork() pauses them outside of all library code, so that the child inherits no
// held lock, for example of OpenSSL.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <thread>
#include <vector>

#include "runtime/reactor.h"
#include "runtime/sync.h"

namespace claudefs::libclaudefs {

class LoopThread {
 public:
  // `at_exit` runs in exit() if the thread still runs, and must call stop().
  static Result<std::unique_ptr<LoopThread>> start(unsigned workers, unsigned reactors,
                                                   std::function<void()> at_exit);

  // True in a child process, where the threads do not exist. Call nothing else then, and never destroy it.
  bool is_inherited() const;
  // Any thread may call this, until stop() begins.
  void post(std::function<void()> work) { env_->executor().post_remote(std::move(work)); }
  runtime::Env& env() { return *env_; }  // only on the thread
  // Destroy what uses env() first.
  void stop();

 private:
  LoopThread() = default;
  void run(unsigned workers, unsigned reactors, std::promise<Result<void>> started);
  static void before_fork();
  static void after_fork_in_parent();
  static void after_fork_in_child();
  static void stop_all(int status, void* unused);

  u64 generation_ = 0;
  std::function<void()> at_exit_;
  std::thread thread_;
  runtime::Env* env_ = nullptr;
  std::vector<runtime::Executor*> executors_;  // of all its reactors
  runtime::Event* stopping_ = nullptr;
};

}  // namespace claudefs::libclaudefs
