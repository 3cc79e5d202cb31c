// Ends the kernel's connection to a mount when the mount's process dies.
//
// Linux does that by itself when the process has closed /dev/fuse. But a notice to the kernel may wait for a
// page or a directory that an unanswered request has locked, and no signal ends that wait. Then the process
// never closes anything, and no program that uses the mount can go on.
#pragma once

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <thread>

#include "base/result.h"

namespace claudefs::app {

class MountWatchdog {
 public:
  // `device`: the kernel's number of the file system, such as "0:57".
  static Result<std::unique_ptr<MountWatchdog>> start(const std::string& device);
  // Ends the connection, too, unless dismiss() was called.
  ~MountWatchdog() { end(Order::abort); }
  // Leaves the connection for another process.
  void dismiss() { end(Order::leave); }

 private:
  enum class Order { watch, abort, leave };
  void watch(const std::string& device, std::promise<Result<void>> started);
  void end(Order order);

  std::atomic<Order> order_ = Order::watch;
  std::thread thread_;
};

}  // namespace claudefs::app
