// What a path that a user gave means in the cluster. The kernel resolves it, through symbolic links and bind
// mounts, and the mount says which volume and directory it shows.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "manage/local/mount_socket.h"
#include "manage/local/mount_table.h"

namespace claudefs::manage {

struct MountedPath {
  access::fuse::Mounted mount;  // for ask_behind_mount()
  std::string mount_point;
  std::string local;  // absolute, and without symbolic links
  std::string volume;
  std::optional<net::ClusterId> cluster;  // nothing: the mount does not say
  std::string path;                       // from the root of the volume
  InodeId inode{};                        // 0: nothing is there
  bool is_directory = false;
};

enum class LastLink : u8 { follow, keep };

// Asks each mount once.
class PathLocator {
 public:
  // The path need not exist. Returns nothing if it is not in a ClaudeFS mount.
  Result<std::optional<MountedPath>> locate(const std::string& path, LastLink last = LastLink::follow);

 private:
  std::map<u64, std::optional<MountedPath>> mount_points_;  // by the kernel's mount ID
};

// The same, but asks only the kernel. Returns the mount point.
Result<std::optional<std::string>> find_mount_point(const std::string& path);

// True if the mount is known to be of another cluster than the file. The two may have volumes of one name.
bool is_of_other_cluster(const MountedPath& mounted, const std::string& cluster_file);

}  // namespace claudefs::manage
