// Recalls many leases with one message: docs/architecture/leases.md#bulk-recall.
#pragma once

#include <vector>

#include "meta/types.h"

namespace claudefs::meta {

// The ids of all directories have one of these bits (docs/formats/metadata.md), and those of a few other
// inodes.
inline bool may_be_directory(InodeId inode) { return inode == kRootInode || (inode.value >> 42 & 3) != 0; }

// From the leader to a client: a Recall for each of these files that is closed and has no pending change.
// The client keeps the other leases. unsupported: an older client
struct RecallIdle {
  static constexpr u16 kMethod = 0x0330;
  struct Reply {
    std::vector<InodeId> returned;
    static auto fields(auto& self) { return field_list(self.returned); }
  };
  SessionId session{};
  std::vector<InodeId> files;
  u64 sequence = 0;
  Term term{};
  bool keep_read = false;
  static auto fields(auto& self) {
    return field_list(self.session, self.files, self.sequence, self.term, self.keep_read);
  }
};

}  // namespace claudefs::meta
