// Many files of one shard in one question, for a client that expects to need them:
// docs/architecture/client.md#files-ahead. Kinds are on the wire: never renumber.
#pragma once

#include <optional>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr std::size_t kGetFilesMost = 1024;

struct GetFilesReply {
  struct File {
    Inode inode;
    bool has_xattrs = false;
    std::optional<std::vector<Extent>> extents;  // all of them, or none
    static auto fields(auto& self) { return std::tie(self.inode, self.has_xattrs, self.extents); }
  };
  std::vector<File> files;
  static auto fields(auto& self) { return std::tie(self.files); }
};
// Waits for nobody, so a file is sure to be current only if a read lease on it comes with the answer. Leaves
// out inodes that are gone, or that a transaction is changing. too_big: more than kGetFilesMost. unsupported:
// the leader runs the first release
struct GetFiles {
  static constexpr u16 kKind = 0x010a;
  using Reply = GetFilesReply;
  std::vector<InodeId> inodes;
  u64 extents_up_to = 0;  // regular files of at most this size come with their extents, while these are few
  static auto fields(auto& self) { return std::tie(self.inodes, self.extents_up_to); }
};

}  // namespace claudefs::meta
