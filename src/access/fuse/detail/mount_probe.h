// A thread of this process that calls statfs on the mount and enters its root. It shows when the root is
// reachable, and whether requests carry the thread IDs of this process's PID namespace.
#pragma once

#include <memory>

#include "access/fuse/detail/request.h"
#include "access/fuse/session.h"

namespace claudefs::access::fuse::detail {

// They are those of the mounter's namespace, so a process that has taken the mount over may see others.
enum class ThreadIds : u8 { unknown, local, foreign };

class MountProbe {
 public:
  explicit MountProbe(const SessionOptions& options) : options_(options) {}

  void start();  // unless one is under way
  // Collects the result of a probe that has ended.
  bool is_pending();
  // True for the probe's STATFS, which needs no real reply.
  bool recognizes(const Request& request);
  // Stays unknown if the thread cannot reach the mount.
  ThreadIds thread_ids() const { return thread_ids_; }

 private:
  const SessionOptions& options_;
  std::unique_ptr<MountCaller> caller_;
  ThreadIds thread_ids_ = ThreadIds::unknown;
};

}  // namespace claudefs::access::fuse::detail
