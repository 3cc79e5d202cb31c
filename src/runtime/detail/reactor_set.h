// The threads of a process: its reactors, and the worker pools that they share.
#pragma once

#include <atomic>
#include <mutex>

#include "runtime/detail/disk.h"
#include "runtime/detail/io_thread.h"
#include "runtime/detail/offload_pool.h"

namespace claudefs::runtime::detail {

class ReactorSet {
 public:
  ReactorSet(UringLoop& main, const ReactorOptions& options);
  ~ReactorSet();
  ReactorSet(const ReactorSet&) = delete;
  ReactorSet& operator=(const ReactorSet&) = delete;

  // Any reactor may call these.
  unsigned count() const { return static_cast<unsigned>(threads_.size()); }
  IoReactor* at(unsigned index);
  IoThread* thread(unsigned index);  // from 1; starts it if necessary; null if that fails
  IoThread* started(unsigned index) const { return started_[index].load(std::memory_order_acquire); }
  IoThread* watchdog();
  UringLoop& main() const { return main_; }
  const std::shared_ptr<WorkerThreads>& workers() const { return workers_; }
  const std::shared_ptr<WorkerThreads>& system_calls() const { return system_calls_; }
  std::shared_ptr<WorkerThreads> disk_readers();  // starts them if necessary
  ProcessDisks& disks() { return disks_; }

 private:
  UringLoop& main_;
  ProcessDisks disks_;
  std::shared_ptr<WorkerThreads> workers_;
  std::shared_ptr<WorkerThreads> system_calls_;  // so that a hung disk or name server delays no computation
  std::mutex lock_;
  bool stopping_ = false;
  std::vector<std::unique_ptr<IoThread>> threads_;  // null: the main reactor, or not started
  std::vector<std::atomic<IoThread*>> started_;     // the same, for use without the lock
  std::unique_ptr<IoThread> watchdog_;
  std::unique_ptr<IoReactor> main_reactor_;
  const unsigned max_disk_readers_;
  std::shared_ptr<WorkerThreads> disk_readers_;
};

}  // namespace claudefs::runtime::detail
