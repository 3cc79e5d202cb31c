// Many files of one shard in one question, for a client that expects to need them:
// docs/architecture/client.md#file-prefetch. Kinds are on the wire: never renumber.
#pragma once

#include <optional>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr std::size_t kGetFilesMost = 1024;
inline constexpr std::size_t kShortListBytes = 4 + 64 * 8;  // an access control list of 64 entries

// The access control lists of an inode, as their extended attributes have them. Empty: there is no such list.
struct AccessLists {
  std::string access_acl;
  std::string default_acl;
  bool operator==(const AccessLists&) const = default;
  static auto fields(auto& self) { return field_list(self.access_acl, self.default_acl); }
};

struct KnownXattrs {
  AccessLists lists;
  bool are_all = false;  // the inode has no other extended attributes
  static auto fields(auto& self) { return field_list(self.lists, self.are_all); }
};

struct GetFilesReply {
  struct File {
    Inode inode;
    bool has_xattrs = false;
    std::optional<std::vector<Extent>> extents;  // all of them, or none
    static auto fields(auto& self) { return field_list(self.inode, self.has_xattrs, self.extents); }
  };
  std::vector<File> files;
  // In the order of `files`. Nothing where a list is longer than kShortListBytes. An older leader sends none.
  std::vector<std::optional<KnownXattrs>> xattrs;
  static auto fields(auto& self) { return field_list(self.files, self.xattrs); }

  std::optional<KnownXattrs> xattrs_of(std::size_t file) const {
    if (!files[file].has_xattrs) return KnownXattrs{{}, true};
    return file < xattrs.size() ? xattrs[file] : std::nullopt;
  }
};
// Waits for nobody, so a file is sure to be current only if a read lease on it comes with the answer. Leaves
// out inodes that are gone, or that a transaction is changing. too_big: more than kGetFilesMost. unsupported:
// the leader runs the first release
struct GetFiles {
  static constexpr u16 kKind = 0x010a;
  using Reply = GetFilesReply;
  std::vector<InodeId> inodes;
  u64 extents_up_to = 0;  // regular files of at most this size come with their extents, while these are few
  static auto fields(auto& self) { return field_list(self.inodes, self.extents_up_to); }
};

}  // namespace claudefs::meta
