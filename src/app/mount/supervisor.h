// The process that holds a mount's descriptors, and starts the next serving process after a crash or for an
// upgrade: docs/architecture/crash-recovery.md. If it cannot, it ends the kernel's connection.
//
// Linux ends that by itself when /dev/fuse is closed. But a notice to the kernel may wait for a page or a
// directory that an unanswered request has locked, and no signal ends that wait. Then the dead process never
// closes anything, and no program that uses the mount can go on.
#pragma once

#include <atomic>
#include <future>
#include <thread>

#include "app/mount/launch.h"
#include "base/ids.h"

namespace claudefs::app {

// Its name in `ps`. With "claudefs" in it, `pkill claudefs` would end it together with the serving process.
constexpr const char* kSupervisorName = "fuse-watchdog";

int run_supervisor(u32 number);  // the main function of `fuse-watchdog NUMBER`

// The serving process's side. It starts another supervisor whenever one is killed.
class SupervisorLink {
 public:
  // It duplicates the descriptors. With a link among them, it adopts the supervisor at the other end, whose
  // `pid` may be unknown. Otherwise it starts one.
  static Result<std::unique_ptr<SupervisorLink>> start(HeldDescriptors held, u32 number,
                                                       std::vector<std::string> environment, pid_t pid = 0);
  ~SupervisorLink();  // ends the supervisor, and leaves the connection alone

  pid_t pid() const { return pid_; }
  u64 take_deaths() { return deaths_.exchange(0); }  // of supervisors, since the last call
  // Sends the descriptors to the next serving process, and exits. Without a link, that starts a supervisor.
  [[noreturn]] void leave_to(int connection, bool leaves_supervisor);

 private:
  void watch(HeldDescriptors held, int orders, u32 number, const std::vector<std::string>& environment,
             std::promise<Result<void>> started);

  std::atomic<pid_t> pid_ = 0;
  std::atomic<u64> deaths_ = 0;
  std::atomic<bool> leaves_supervisor_ = false;
  int orders_ = -1;  // a socket to the thread
  std::thread thread_;
};

}  // namespace claudefs::app
