// A shell process that starts a successor when the mount's process dies, and holds what that one needs:
// docs/architecture/crash-recovery.md. If it cannot, it ends the kernel's connection.
//
// Linux ends that by itself when /dev/fuse is closed. But a notice to the kernel may wait for a page or a
// directory that an unanswered request has locked, and no signal ends that wait. Then the dead process never
// closes anything, and no program that uses the mount can go on.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <thread>

#include "app/mount/mount_memory.h"
#include "base/result.h"

namespace claudefs::app {

// The descriptors that a successor starts with.
enum HeldDescriptor : int { kHeldDevice = 3, kHeldMemory, kHeldAbortFile, kHeldProgram, kHeldNamespace };

// A write to this file ends the connection. After the connection has ended, a write does nothing, even if
// another mount has its number by then. `device`: the kernel's number of the file system, such as "0:57".
Result<int> open_abort_file(const std::string& device);

class MountWatchdog {
 public:
  // It duplicates the descriptors; each may be -1.
  struct Held {
    std::shared_ptr<MountMemory> memory;  // null: there is no successor
    int device = -1, abort_file = -1, mount_namespace = -1;
    bool keeps_standard_error = false;
    std::string mount_point;  // for `ps`
  };
  // With `memory`, the successors of an earlier watchdog do nothing from now on.
  static Result<std::unique_ptr<MountWatchdog>> start(Held held);
  ~MountWatchdog();  // ends the shell, and leaves the connection alone

  pid_t pid() const { return pid_; }
  u64 replaced() const { return replaced_; }  // how often its shell was killed

 private:
  void watch(const Held& held, int program, std::promise<Result<void>> started);

  std::atomic<pid_t> pid_ = 0;
  int stop_ = -1;  // an eventfd
  std::atomic<u64> replaced_ = 0;
  std::thread thread_;
};

}  // namespace claudefs::app
