#include "runtime/detail/io_thread.h"

#include <system_error>

#include "runtime/detail/worker_thread.h"

namespace claudefs::runtime::detail {

std::unique_ptr<IoThread> IoThread::start(UringLoop& main, const std::string& name) {
  std::unique_ptr<IoThread> self(new IoThread(main));
  std::future<bool> started = self->started_.get_future();
  try {
    self->thread_ = start_worker([at = self.get(), name] { at->serve(name); });
  } catch (const std::system_error&) {
    return nullptr;
  }
  if (!started.get()) return nullptr;
  return self;
}

IoThread::~IoThread() {
  if (loop_ != nullptr) loop_->post_remote([this] { stopping_ = true; });
  stop_posted_.set_value();
  if (thread_.joinable()) thread_.join();
}

void IoThread::serve(const std::string& name) {
  constexpr unsigned kQueueEntries = 256;  // rings count against the memlock limit
  (void)::pthread_setname_np(::pthread_self(), name.c_str());
  const std::future<void> stop_posted = stop_posted_.get_future();
  const auto loop = UringLoop::create({.queue_entries = kQueueEntries,
                                       .device_queues = main_.takes_device_commands(),
                                       .io_uring = main_.on_io_uring()});
  if (!loop) return started_.set_value(false);
  Scope scope(**loop);
  loop_ = loop->get();
  scope_ = &scope;
  started_.set_value(true);
  loop_->run_until(stopping_);
  stop_posted.wait();  // post_remote() may still use the loop
}

void IoThread::spawn(Task<void> task) {
  loop_->post_remote(
      [this, task = std::make_shared<Task<void>>(std::move(task))] { scope_->spawn(std::move(*task)); });
}

}  // namespace claudefs::runtime::detail
