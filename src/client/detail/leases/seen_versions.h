// The data version of each file as this client last opened it, or has changed it since.
#pragma once

#include <optional>

#include "base/id_map.h"
#include "base/ids.h"

namespace claudefs::client {

class SeenVersions {
 public:
  std::optional<u64> of(InodeId inode) const {
    const auto at = seen_.find(inode);
    return at == seen_.end() ? std::nullopt : std::optional(at->second);
  }
  void set(InodeId inode, u64 version) { seen_[inode] = version; }
  // This client has changed the content. `before` is the version that was known until then. If the version
  // has moved by one, nobody else wrote in between.
  void changed_here(InodeId inode, u64 before, u64 now) {
    const auto seen = seen_.find(inode);
    if (seen == seen_.end()) return;
    if (seen->second == before && now <= before + 1)
      seen->second = now;
    else
      seen_.erase(seen);
  }
  void forget(InodeId inode) { seen_.erase(inode); }
  void forget_all() { seen_.clear(); }

 private:
  IdMap<InodeId, u64> seen_;
};

}  // namespace claudefs::client
