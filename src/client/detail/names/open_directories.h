// The directories that programs have open, and those that were removed while the kernel still uses them.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "base/lru.h"
#include "client/types.h"

namespace claudefs::client {

struct DirectoryHandle {
  InodeId inode{};
  InodeId parent{};
  bool keep_access_time = false;
  std::vector<DirectoryEntry> page;  // the entries that follow `page_after`
  u64 page_after = 0;
  InodeId page_place{};  // the directory or fragment that it came from
  bool page_valid = false;
  bool page_has_attributes = false;
  bool page_is_last = false;
  u64 page_from = 0;  // its range of cookies
  u64 page_to = 0;
  std::optional<Caller> opener;  // set until the server has checked that this caller may read the directory
};

struct OpenDirectories {
  std::map<HandleId, DirectoryHandle> handles;
  // Until when a split directory counts as changing too fast to get leases on all its fragments.
  Lru<InodeId, runtime::Instant> busy_until{256};
  // With their last attributes: stat(".") shows these. Kept until the kernel forgets them. Without a kernel
  // nobody does, so their number is limited.
  std::map<InodeId, Inode> removed;
  void note_removed(const Inode& inode) {
    constexpr std::size_t kMost = 65536;
    if (inode.type != FileType::directory) return;
    if (removed.size() >= kMost) removed.erase(removed.begin());
    removed[inode.id] = inode;
  }
};

}  // namespace claudefs::client
