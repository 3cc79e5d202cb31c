// Runs functions on an I/O reactor, in rounds, so that many share one hop between the threads.
#pragma once

#include <functional>
#include <vector>

#include "runtime/io_reactor.h"
#include "runtime/scope.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime {

class ReactorQueue {
 public:
  explicit ReactorQueue(IoReactor& reactor) : reactor_(reactor), scope_(reactor.main()) {}
  // Blocks while a function runs, and cancels the others. Work may thus use whatever outlives the queue.
  ~ReactorQueue();
  ReactorQueue(const ReactorQueue&) = delete;
  ReactorQueue& operator=(const ReactorQueue&) = delete;

  // The callers of one round resume before the next round starts. `work` still runs if the awaiting frame is
  // destroyed.
  Task<void> run(std::function<void()> work);

 private:
  using Work = std::vector<std::function<void()>>;
  struct Shared {
    ThreadLock running;
    bool cancelled = false;
  };
  Task<void> run_rounds();
  static Task<Result<void>> run_round(Executor* executor, std::shared_ptr<Shared> shared, Work work);

  IoReactor& reactor_;
  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  Work next_;
  std::shared_ptr<Event> next_done_;
  bool busy_ = false;
  Scope scope_;
};

}  // namespace claudefs::runtime
