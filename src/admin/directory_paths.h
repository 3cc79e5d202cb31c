// Finds the paths of directories from their inode IDs, by which quotas name them.
#pragma once

#include <map>
#include <set>
#include <string>

#include "client/file_system.h"

namespace claudefs::admin {

// Lists each ancestor once, however many of its descendants are asked for.
class DirectoryPaths {
 public:
  explicit DirectoryPaths(client::FileSystem& files) : files_(files) {}  // bound to the volume

  // Returns a path from the volume's root, such as "/a/b". Errors: stale or not_found, if the directory was
  // removed or moved meanwhile.
  runtime::Task<Result<std::string>> path_of(InodeId directory);

 private:
  runtime::Task<Result<InodeId>> parent_of(InodeId directory);
  runtime::Task<Result<void>> read_names(InodeId directory);

  client::FileSystem& files_;
  std::set<InodeId> listed_;
  std::map<InodeId, std::string> names_;
};

}  // namespace claudefs::admin
