// Tells the log and `claudefs status` whether a mount uses passthrough. That goes through a file in /run, so
// that `status` never waits for a mount.
#pragma once

#include "admin/describe.h"

namespace claudefs::manage {

class PassthroughStatus {
 public:
  struct Mount {
    net::ClusterId cluster{};
    std::string device, mount_point;
  };
  explicit PassthroughStatus(Mount mount) : mount_(std::move(mount)) {}
  PassthroughStatus(const PassthroughStatus&) = delete;
  ~PassthroughStatus();

  void publish(const Result<void>& state);
  // Of this machine's mounts of the cluster.
  static admin::Feature read(const net::ClusterId& cluster);

 private:
  const Mount mount_;
  std::string text_;
  int file_ = -1;  // its lock shows that this process is alive
};

}  // namespace claudefs::manage
