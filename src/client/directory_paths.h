// Turns the inode ID of a directory into its present path.
#pragma once

#include <map>
#include <set>
#include <string>

#include "client/file_system.h"

namespace claudefs::client {

// Lists each ancestor once, however many of its descendants are asked for.
class DirectoryPaths {
 public:
  explicit DirectoryPaths(FileSystem& files) : files_(files) {}  // bound to the volume

  // Returns a path from the volume's root, such as "/a/b". It checks no permissions. Errors: stale or
  // not_found, if the directory was removed or moved meanwhile.
  runtime::Task<Result<std::string>> path_of(InodeId directory);

 private:
  struct Entry {
    InodeId parent{};
    std::string name;
  };
  runtime::Task<Result<void>> read_names(InodeId directory);

  FileSystem& files_;
  std::set<InodeId> listed_;
  std::map<InodeId, Entry> entries_;
};

}  // namespace claudefs::client
