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
  CallId call;  // that opened it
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
  bool lacks_opener = false;     // see FileSystem::lacks_opener()
};

struct OpenDirectories {
  std::map<HandleId, DirectoryHandle> handles;
  // Until when a split directory counts as changing too fast to get leases on all its fragments.
  Lru<InodeId, runtime::Instant> busy_until{256};
  bool may_estimate = false;
  Lru<InodeId, meta::Time> last_shown{4096};  // the ctime of split directories
  // With their last attributes: stat(".") shows these. Kept until the kernel forgets them. Without a kernel
  // nobody does, so their number is limited.
  std::map<InodeId, Inode> removed;
  InodeId note_removed(const Inode& inode) {  // returns the one that has made room, or 0
    constexpr std::size_t kMost = 65536;
    const InodeId dropped = removed.size() >= kMost ? removed.extract(removed.begin()).key() : InodeId{};
    removed[inode.id] = inode;
    return dropped;
  }
};

}  // namespace claudefs::client
