// Reads the kernel's list of mounts.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace claudefs::manage {
// True if a ClaudeFS is mounted at `path` (absolute), even if its daemon is dead.
bool is_claudefs_mount(const std::string& path);
// True if the file system with this MAJOR:MINOR is mounted with allow_other.
bool admits_others(const std::string& device);
struct ListedMount {
  std::string device, mount_point, source;
  unsigned owner = 0;
};
// One entry for each file system: the first, if it has bind mounts.
std::vector<ListedMount> list_claudefs_mounts(const std::string& mountinfo);
struct MountedPath {
  std::string volume;
  std::string path;  // from the root of the volume
  std::string mount_point;
};
// Finds the ClaudeFS mount that contains an absolute path, and the path within its volume. Returns nothing if
// the path is not in a ClaudeFS.
std::optional<MountedPath> path_in_mount(const std::string& path);
// If `fstab` says that an absolute path lies on a file system that is not mounted now, returns where that
// belongs.
std::optional<std::string> missing_mount_of(const std::string& path, const std::string& fstab = "/etc/fstab",
                                            const std::string& mounted = "/proc/self/mounts");
}  // namespace claudefs::manage
