// Reads a whole tree through a mount, and changes it at random.
#pragma once

#include "client/file_system.h"
#include "sim/world.h"

namespace claudefs::simulator {

struct TreeEntry {
  client::FileType type = client::FileType::none;
  std::string content;     // or the target of a symbolic link
  std::string attributes;  // mode, owner, extended attributes, and a file's modification time
  std::string first_name;  // the lowest path of the same file
  bool operator==(const TreeEntry&) const = default;
};
using FileTree = std::map<std::string, TreeEntry>;  // by path; the top is ""

runtime::Task<Result<FileTree>> read_tree(client::FileSystem* files, InodeId top);
// Returns the handles that it has left open, with buffered writes. `tree` need only be roughly right.
runtime::Task<Result<std::vector<client::HandleId>>> change_tree(client::FileSystem* files, FileTree tree,
                                                                 sim::RandomStream random);

}  // namespace claudefs::simulator
