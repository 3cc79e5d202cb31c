#include "runtime/detail/offload_pool.h"

#include <algorithm>
#include <system_error>

#include "runtime/detail/worker_thread.h"

namespace claudefs::runtime::detail {

// Lives in the awaiting frame.
class OffloadPool::FrameJob final : public Job {
 public:
  FrameJob(OffloadPool& pool, std::function<void()> work) : pool_(pool), work_(std::move(work)) {}
  ~FrameJob() { pool_.take_back(*this); }
  void work() override { work_(); }
  void done() override { pool_.executor_.post(node_); }

  bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<> h) {
    node_.handle = h;
    pool_.start(*this);
  }
  void await_resume() const noexcept {}

 private:
  OffloadPool& pool_;
  std::function<void()> work_;
  WaitNode node_;
};

OffloadPool::OffloadPool(Executor& executor, std::shared_ptr<WorkerThreads> threads)
    : executor_(executor), threads_(std::move(threads)) {}
OffloadPool::OffloadPool(Executor& executor, unsigned threads, unsigned threads_max)
    : OffloadPool(executor, std::make_shared<WorkerThreads>(threads, threads_max)) {}

OffloadPool::~OffloadPool() {
  std::unique_lock lock(lock_);
  work_ended_.wait(lock, [this] { return posting_ == 0; });
}

Task<void> OffloadPool::run(std::function<void()> work) { co_await FrameJob(*this, std::move(work)); }

void OffloadPool::start(Job& job) {
  WorkerThreads& shared = *threads_;
  job.pool_ = this;
  job.queued_ = true;
  job.finished_ = false;
  std::unique_lock lock(shared.lock_);
  shared.queued_.push_back(&job);
  if (shared.queued_.size() > shared.idle_ && shared.threads_.size() < shared.threads_max_)
    shared.add_thread();
  lock.unlock();  // a thread that wakes at once would sleep again on the lock
  shared.work_arrived_.notify_one();
}

void OffloadPool::finish(Job& job) {
  std::unique_lock lock(lock_);
  job.finished_ = true;
  finished_.push_back(&job);
  if (finished_.size() == 1) {
    ++posting_;
    lock.unlock();  // or the executor, which may wake on this core, would wait for it
    executor_.post_remote([this, alive = std::weak_ptr(alive_)] {
      if (!alive.expired()) deliver();
    });
    lock.lock();
    --posting_;
  }
  work_ended_.notify_all();
}

void OffloadPool::deliver() {
  std::vector<Job*> finished;
  {
    const std::lock_guard lock(lock_);
    finished.swap(finished_);
  }
  for (Job* job : finished) job->pool_ = nullptr;
  for (Job* job : finished) job->done();
}

void OffloadPool::take_back(Job& job) {
  if (job.pool_ == nullptr) return;
  std::unique_lock shared(threads_->lock_);
  const bool was_queued = job.queued_;
  if (was_queued) threads_->queued_.erase(std::ranges::find(threads_->queued_, &job));
  job.pool_ = nullptr;
  shared.unlock();
  if (was_queued) return;
  std::unique_lock lock(lock_);
  work_ended_.wait(lock, [&job] { return job.finished_; });
  std::erase(finished_, &job);
}

WorkerThreads::WorkerThreads(unsigned threads, unsigned threads_max)
    : threads_min_(std::max(threads, 1u)), threads_max_(threads_max) {
  const std::lock_guard lock(lock_);
  for (unsigned i = 0; i < threads_min_; ++i) add_thread();
}

WorkerThreads::~WorkerThreads() {
  {
    std::lock_guard lock(lock_);
    CFS_CHECK(queued_.empty());
    stopping_ = true;
    work_arrived_.notify_all();
  }
  for (std::thread& thread : threads_) thread.join();
  if (retired_.joinable()) retired_.join();
}

void WorkerThreads::add_thread() {
  const auto self = threads_.emplace(threads_.end());
  try {
    *self = start_worker([this, self] { work_loop(self); });
  } catch (const std::system_error&) {
    threads_.erase(self);
    CFS_CHECK(!threads_.empty());  // the system gives no more; those that run do the work later
  }
}

// False: the thread is to end.
bool WorkerThreads::wait_for_work(std::unique_lock<std::mutex>& lock) {
  constexpr auto kMaxIdle = 10s;
  const auto is_wanted = [this] { return stopping_ || !queued_.empty(); };
  ++idle_;
  if (threads_.size() > threads_min_) work_arrived_.wait_for(lock, kMaxIdle, is_wanted);
  if (threads_.size() <= threads_min_) work_arrived_.wait(lock, is_wanted);
  --idle_;
  return !stopping_ && !queued_.empty();
}

void WorkerThreads::work_loop(std::list<std::thread>::iterator self) {
  (void)::pthread_setname_np(::pthread_self(), "worker");
  std::unique_lock lock(lock_);
  while (wait_for_work(lock)) {
    Job& job = *queued_.front();
    OffloadPool& pool = *job.pool_;
    queued_.pop_front();
    job.queued_ = false;
    lock.unlock();
    job.work();
    pool.finish(job);
    lock.lock();
  }
  if (stopping_) return;
  std::thread previous = std::exchange(retired_, std::move(*self));
  threads_.erase(self);
  lock.unlock();
  if (previous.joinable()) previous.join();
}

}  // namespace claudefs::runtime::detail
