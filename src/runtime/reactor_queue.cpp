#include "runtime/reactor_queue.h"

namespace claudefs::runtime {

ReactorQueue::~ReactorQueue() {
  const std::scoped_lock idle(shared_->running);
  shared_->cancelled = true;
}

Task<void> ReactorQueue::run(std::function<void()> work) {
  if (next_.empty()) next_done_ = std::make_shared<Event>(reactor_.main());
  next_.push_back(std::move(work));
  const std::shared_ptr<Event> done = next_done_;
  if (!std::exchange(busy_, true)) scope_.spawn(run_rounds());
  co_await done->wait();
}

Task<void> ReactorQueue::run_rounds() {
  for (;;) {
    co_await reactor_.main().yield();
    if (next_.empty()) break;
    const std::shared_ptr<Event> done = next_done_;
    (void)co_await reactor_.run(run_round(&reactor_.executor(), shared_, std::exchange(next_, {})));
    done->set();
  }
  busy_ = false;
}

Task<Result<void>> ReactorQueue::run_round(Executor* executor, std::shared_ptr<Shared> shared, Work work) {
  for (const std::function<void()>& item : work) {
    if (const std::scoped_lock running(shared->running); !shared->cancelled) item();
    if (&item != &work.back()) co_await executor->yield();  // to the transfers on this reactor
  }
  co_return Result<void>();
}

}  // namespace claudefs::runtime
