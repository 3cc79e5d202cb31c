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
  std::unique_lock lock(threads_->lock_);
  threads_->work_ended_.wait(lock, [this] { return posting_ == 0; });
}

Task<void> OffloadPool::run(std::function<void()> work) { co_await FrameJob(*this, std::move(work)); }

void OffloadPool::start(Job& job) {
  WorkerThreads& shared = *threads_;
  std::unique_lock lock(shared.lock_);
  job.state_ = Job::State::queued;
  job.pool_ = this;
  shared.queued_.push_back(&job);
  if (shared.queued_.size() > shared.idle_ && shared.threads_.size() < shared.threads_max_)
    shared.add_thread();
  lock.unlock();  // a thread that wakes at once would sleep again on the lock
  shared.work_arrived_.notify_one();
}

void OffloadPool::deliver() {
  std::list<Job*> finished;
  {
    std::lock_guard lock(threads_->lock_);
    finished.swap(finished_);
    for (Job* job : finished) job->state_ = Job::State::delivered;
  }
  for (Job* job : finished) job->done();
}

void OffloadPool::take_back(Job& job) {
  std::unique_lock lock(threads_->lock_);
  if (job.state_ == Job::State::queued) threads_->queued_.remove(&job);
  threads_->work_ended_.wait(lock, [&] { return job.state_ != Job::State::running; });
  if (job.state_ == Job::State::finished) finished_.remove(&job);
}

WorkerThreads::WorkerThreads(unsigned threads, unsigned threads_max) : threads_max_(threads_max) {
  for (unsigned i = 0; i < std::max(threads, 1u); ++i) add_thread();
}

WorkerThreads::~WorkerThreads() {
  {
    std::lock_guard lock(lock_);
    CFS_CHECK(queued_.empty());
    stopping_ = true;
    work_arrived_.notify_all();
  }
  for (std::thread& thread : threads_) thread.join();
}

void WorkerThreads::add_thread() {
  try {
    threads_.push_back(start_worker([this] { work_loop(); }));
  } catch (const std::system_error&) {
    CFS_CHECK(!threads_.empty());  // the system gives no more; those that run do the work later
  }
}

void WorkerThreads::work_loop() {
  std::unique_lock lock(lock_);
  for (;;) {
    ++idle_;
    work_arrived_.wait(lock, [this] { return stopping_ || !queued_.empty(); });
    --idle_;
    if (stopping_) return;
    Job& job = *queued_.front();
    OffloadPool& pool = *job.pool_;
    queued_.pop_front();
    job.state_ = Job::State::running;
    lock.unlock();
    job.work();
    lock.lock();
    job.state_ = Job::State::finished;
    const bool first = pool.finished_.empty();
    pool.finished_.push_back(&job);
    if (first) {
      ++pool.posting_;
      lock.unlock();  // or the executor, which may wake on this core, would wait for it
      pool.executor_.post_remote([&pool, alive = std::weak_ptr(pool.alive_)] {
        if (!alive.expired()) pool.deliver();
      });
      lock.lock();
      --pool.posting_;
    }
    work_ended_.notify_all();
  }
}

}  // namespace claudefs::runtime::detail
