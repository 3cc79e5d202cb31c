#include "runtime/detail/io_thread.h"

#include <system_error>

#include "runtime/cpus.h"
#include "runtime/detail/loop_env.h"
#include "runtime/detail/worker_thread.h"

namespace claudefs::runtime::detail {

std::unique_ptr<IoThread> IoThread::start(ReactorSet& set, unsigned index, const std::string& name) {
  std::unique_ptr<IoThread> self(new IoThread(set));
  std::future<bool> started = self->started_.get_future();
  try {
    self->thread_ = start_worker([at = self.get(), index, name] { at->serve(index, name); });
  } catch (const std::system_error&) {
    return nullptr;
  }
  if (!started.get()) return nullptr;
  return self;
}

void IoThread::stop() {
  if (loop_ == nullptr || !has_stopped_.valid()) return;
  loop_->post_remote([this] { stopping_ = true; });
  has_stopped_.get();
}

IoThread::~IoThread() {
  stop();
  released_.set_value();
  if (thread_.joinable()) thread_.join();
}

Executor& IoThread::main() { return set_.main(); }

void IoThread::serve(unsigned index, const std::string& name) {
  constexpr unsigned kQueueEntries = 256;  // rings count against the memlock limit
  (void)::pthread_setname_np(::pthread_self(), name.c_str());
  if (index < set_.count()) place_reactor(index, set_.count());  // not the watchdog
  const std::future<void> released = released_.get_future();
  UringLoop& main = set_.main();
  const auto loop = UringLoop::create({.queue_entries = kQueueEntries,
                                       .device_queues = main.takes_device_commands(),
                                       .io_uring = main.on_io_uring()});
  if (!loop) return started_.set_value(false);
  loop_ = loop->get();
  loop_->belongs_to(main);
  {
    LoopEnv env(set_, *loop_, *this, index);
    Scope scope(*loop_);
    env_ = &env;
    loop_->spawn_into(&scope);
    started_.set_value(true);
    loop_->run_until(stopping_);
    loop_->spawn_into(nullptr);
  }
  stopped_.set_value();
  released.wait();  // post_remote() may still use the loop
}

}  // namespace claudefs::runtime::detail
