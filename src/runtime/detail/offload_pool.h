// Worker threads for work that needs much CPU or blocks. If a frame is destroyed, its queued work is removed,
// or waited for if it already runs, because the work may use what the frame owns.
#pragma once

#include <condition_variable>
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
    enum class State { fresh, queued, running, finished, delivered };
    State state_ = State::fresh;  // guarded by the threads' lock
    OffloadPool* pool_ = nullptr;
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
  void deliver();

  Executor& executor_;
  const std::shared_ptr<WorkerThreads> threads_;
  std::list<Job*> finished_;  // this and `posting_` are guarded by the threads' lock
  unsigned posting_ = 0;      // threads that are about to wake the executor
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // a posted delivery may outlast the pool
};

class WorkerThreads {
 public:
  // Starts `threads`, at least one. More are added up to `threads_max` when work would have to wait.
  WorkerThreads(unsigned threads, unsigned threads_max);
  ~WorkerThreads();
  WorkerThreads(const WorkerThreads&) = delete;
  WorkerThreads& operator=(const WorkerThreads&) = delete;

 private:
  friend class OffloadPool;
  using Job = OffloadPool::Job;
  void add_thread();
  void work_loop();

  const unsigned threads_max_;
  std::mutex lock_;
  std::condition_variable work_arrived_;
  std::condition_variable work_ended_;
  std::list<Job*> queued_;
  std::size_t idle_ = 0;  // threads that wait for work
  bool stopping_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace claudefs::runtime::detail
