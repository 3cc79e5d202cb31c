// Files that other clients write at the same time as this one. A write lease would go from hand to hand with
// every write. So for a while the client uses range leases, or writes through.
#pragma once

#include <chrono>
#include <map>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::client {

class SharedFiles {
 public:
  explicit SharedFiles(runtime::Duration shared_for) : shared_for_(shared_for) {}
  // Another client has written to `inode`, or wants to, while this client writes to it.
  void note(InodeId inode, runtime::Instant now) {
    std::erase_if(until_, [&](const auto& file) { return file.second <= now; });
    until_[inode] = now + shared_for_;
  }
  bool contains(InodeId inode, runtime::Instant now) const {
    const auto at = until_.find(inode);
    return at != until_.end() && now < at->second;
  }

 private:
  runtime::Duration shared_for_;
  std::map<InodeId, runtime::Instant> until_;
};

}  // namespace claudefs::client
