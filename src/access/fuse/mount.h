// Attaches a FUSE device to a directory, and detaches it. These are blocking system calls: use them at
// start-up and in tools, not on a busy loop.
#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::access::fuse {

struct MountOptions {
  std::string mount_point;
  // HOST:PORT[/VOLUME], as in fstab. By this mount(8) recognizes that a line of fstab is mounted already.
  std::string source;
  unsigned long flags = 0;          // of mount(2): MS_RDONLY, MS_NOSUID, ...
  bool allow_other = true;          // if /etc/fuse.conf allows it for this user
  bool insist_on_others = false;    // fails if others cannot be allowed
  bool default_permissions = true;  // the kernel checks mode bits; do not turn this off without another check
  bool allow_not_empty = false;
  std::string security;      // "context=...", for the kernel's security module
  int mount_namespace = -1;  // an open file of another mount namespace; -1: that of this process
  u32 read_bytes_max = 1u << 20;
};

// Applies an option of mount(8) that corresponds to a flag of mount(2): "nosuid" sets one, "suid" clears it.
// Returns false if `name` is no such option.
bool apply_mount_flag(std::string_view name, unsigned long& flags);

// Mounts, and returns the device's descriptor for runtime::Reactor::packet_device; the caller owns it. Root
// uses mount(2), other users fusermount3. Errors name the mount point and what to do: not_found (no such
// directory, no /dev/fuse, no fusermount3), not_directory, not_empty, exists (already mounted), stale (a dead
// mount is there), not_permitted.
Result<int> mount(const MountOptions& options);

// Returns the errors that mount() would find before it changes anything.
Result<void> check_mount_point(const MountOptions& options);

// Queues the requests again that a dead process has read from the device. Needs Linux 6.9.
Result<void> resend_requests(int device);

// A ClaudeFS that is mounted at a directory.
struct Mounted {
  std::string device;       // such as "0:57": the kernel's number of this file system, as long as it exists
  unsigned long flags = 0;  // of mount(2)
  u32 owner = 0;            // the user whose process serves it
};
// Finds the topmost mount at `mount_point`. Errors: invalid_argument (no ClaudeFS is mounted there).
Result<Mounted> find_mount(const std::string& mount_point, int mount_namespace = -1);

// Changes the flags of the ClaudeFS at `mount_point`. Errors: invalid_argument, not_permitted.
Result<void> remount(const std::string& mount_point, unsigned long flags);

// Detaches whatever is mounted there, at once. Open files stay usable until they are closed. This also works
// for a dead mount. Errors: invalid_argument (nothing is mounted there), not_permitted.
Result<void> unmount(const std::string& mount_point);

// Detaches only the file system `device`: somebody may have unmounted it and mounted another one at the same
// directory. Errors: not_found (something else is mounted there now), not_permitted.
Result<void> unmount_only(const std::string& mount_point, const std::string& device,
                          int mount_namespace = -1);

// Unmounts the file system if nobody uses it. Errors: busy, and those of unmount().
Result<void> unmount_idle(const std::string& mount_point);

// Detaches the file system, and ends the connection between the kernel and the process that serves it, so
// that programs that wait for an answer get an error. What that process has not written yet is lost. Errors:
// those of unmount().
Result<void> unmount_by_force(const std::string& mount_point);

}  // namespace claudefs::access::fuse
