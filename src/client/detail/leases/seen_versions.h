// The data version of each file as this client last opened it, or has changed it since.
#pragma once

#include <optional>

#include "base/id_table.h"

namespace claudefs::client {

class SeenVersions {
 public:
  std::optional<u64> of(InodeId inode) const {
    const u64* const seen = seen_.find(inode);
    return seen == nullptr ? std::nullopt : std::optional(*seen);
  }
  void set(InodeId inode, u64 version) { seen_[inode] = version; }
  // This client has changed the content. `before` is the version that was known until then. If the version
  // has moved by one, nobody else wrote in between.
  void changed_here(InodeId inode, u64 before, u64 now) {
    u64* const seen = seen_.find(inode);
    if (seen == nullptr) return;
    if (*seen == before && now <= before + 1)
      *seen = now;
    else
      seen_.erase(inode);
  }
  void forget(InodeId inode) { seen_.erase(inode); }
  void forget_all() { seen_.clear(); }

 private:
  IdTable<InodeId, u64> seen_;
};

}  // namespace claudefs::client
