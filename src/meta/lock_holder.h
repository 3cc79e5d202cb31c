// Who holds a lock, for a client's log. It is not stored, so it needs no level. The kind is on the wire:
// never renumber.
#pragma once

#include "meta/lease_operations.h"

namespace claudefs::meta {

// To the inode's shard: another client of the same volume whose lock conflicts with `lock`.
// unsupported: an older leader
struct NameLockHolder {
  static constexpr u16 kKind = 0x04d1;
  struct Reply {
    std::string name;  // as in KeepAlive::About; empty if none is known
    static auto fields(auto& self) { return field_list(self.name); }
  };
  InodeId inode{};
  FileLock lock;
  static auto fields(auto& self) { return field_list(self.inode, self.lock); }
};

}  // namespace claudefs::meta
