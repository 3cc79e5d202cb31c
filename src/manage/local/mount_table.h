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
  unsigned long long id = 0;
  std::string root;  // a bind mount shows only this part of the file system
};
// One entry for each file system: the first, if it has bind mounts.
std::vector<ListedMount> list_claudefs_mounts(const std::string& mountinfo);
// By the kernel's ID of a mount of this process. Nothing if that is no ClaudeFS.
std::optional<ListedMount> find_claudefs_mount(unsigned long long id);
// If `fstab` says that an absolute path lies on a file system that is not mounted now, returns where that
// belongs.
std::optional<std::string> missing_mount_of(const std::string& path, const std::string& fstab = "/etc/fstab",
                                            const std::string& mounted = "/proc/self/mounts");
}  // namespace claudefs::manage
