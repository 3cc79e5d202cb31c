// Decides which lookups count towards statahead in a directory that exceeds the lease cache.
#pragma once

#include "base/ids.h"
#include "base/lru.h"
#include "client/detail/leases/lease_cache.h"

namespace claudefs::client {

// A program that follows a listing finishes one fragment before the next, so prefetching a fragment pays. In
// any other order all fragments would be due together, and evict each other before they are used.
class LookupLocality {
 public:
  bool counts(InodeId directory, InodeId fragment, u64 directory_entries) {
    if (directory_entries <= kMaxLeases) return true;
    const InodeId* last = last_fragment_.find(directory);
    if (last != nullptr && *last == fragment) return true;
    last_fragment_.put(directory, fragment, 1);
    return false;
  }

 private:
  static constexpr u64 kMaxDirectories = 64;
  Lru<InodeId, InodeId> last_fragment_{kMaxDirectories};
};

}  // namespace claudefs::client
