#include "access/fuse/detail/mount_probe.h"

#include "base/log.h"

namespace claudefs::access::fuse::detail {

void MountProbe::start() {
  if (!is_pending() && options_.probe) caller_ = options_.probe();
}

bool MountProbe::is_pending() {
  if (caller_ == nullptr) return false;
  if (!caller_->has_ended()) return true;
  if (thread_ids_ == ThreadIds::unknown && caller_->has_reached_mount()) {
    thread_ids_ = ThreadIds::foreign;
    log::warn("fuse",
              "this process is outside the mounter's PID namespace, which weakens the coherence of unlocked "
              "reads: see docs/limits.md");
  }
  caller_.reset();
  return false;
}

bool MountProbe::recognizes(const Request& request) {
  if (request.opcode() != FUSE_STATFS || caller_ == nullptr || request.header.pid == 0 ||
      request.header.pid != caller_->thread())
    return false;
  thread_ids_ = ThreadIds::local;
  return true;
}

}  // namespace claudefs::access::fuse::detail
