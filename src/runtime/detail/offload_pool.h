// Worker threads for work that needs much CPU or blocks. If a frame is destroyed, its queued work is removed,
// or waited for if it already runs, because the work may use what the frame owns.
#pragma once

#include <condition_variable>
#include <deque>
#include <list>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "runtime/env.h"

namespace claudefs::runtime::detail {

class WorkerThreads;

// One executor's access to threads that it may share with others.
class OffloadPool final : public Offload {
 public:
  // Work for one thread. After start(), keep it until done() is called, or take it back.
  class Job {
   public:
    virtual void work() = 0;  // on a thread
    virtual void done() = 0;  // afterwards, on the executor; may destroy the job

   protected:
    ~Job() = default;

   private:
    friend class OffloadPool;
    friend class WorkerThreads;
    OffloadPool* pool_ = nullptr;  // from start() until done() or take_back()
    bool queued_ = false;          // guarded by the threads' lock
    bool finished_ = false;        // guarded by the pool's lock
  };

  // Destroy the pool before `executor`; by then no work may be left.
  OffloadPool(Executor& executor, std::shared_ptr<WorkerThreads> threads);
  OffloadPool(Executor& executor, unsigned threads, unsigned threads_max = 0);
  ~OffloadPool() override;
  Task<void> run(std::function<void()> work) override;

  void start(Job& job);
  // Removes it from the queue, or waits if it already runs. Afterwards done() is not called.
  void take_back(Job& job);

 private:
  friend class WorkerThreads;
  class FrameJob;
  void finish(Job& job);  // on a thread
  void deliver();

  Executor& executor_;
  const std::shared_ptr<WorkerThreads> threads_;
  std::mutex lock_;  // for the next three
  std::condition_variable work_ended_;
  std::vector<Job*> finished_;
  unsigned posting_ = 0;  // threads that are about to wake the executor
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // a posted delivery may outlast the pool
};

class WorkerThreads {
 public:
  // Starts `threads`, at least one. More are added up to `threads_max` when work would have to wait, and
  // end when they are idle.
  WorkerThreads(unsigned threads, unsigned threads_max);
  ~WorkerThreads();
  WorkerThreads(const WorkerThreads&) = delete;
  WorkerThreads& operator=(const WorkerThreads&) = delete;

 private:
  friend class OffloadPool;
  using Job = OffloadPool::Job;
  void add_thread();
  bool wait_for_work(std::unique_lock<std::mutex>& lock);
  void work_loop(std::list<std::thread>::iterator self);

  const unsigned threads_min_;
  const unsigned threads_max_;
  std::mutex lock_;
  std::condition_variable work_arrived_;
  std::deque<Job*> queued_;
  std::size_t idle_ = 0;  // threads that wait for work
  bool stopping_ = false;
  std::list<std::thread> threads_;
  std::thread retired_;  // the next one that ends joins it
};

}  // namespace claudefs::runtime::detail
