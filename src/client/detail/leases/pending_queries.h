// The calls that wait for an inode's attributes. Of two concurrent answers a cache may keep only the first,
// so that one must be current for both.
#pragma once

#include <map>

#include "base/ids.h"
#include "base/mutant.h"
#include "client/detail/leases/lease_clock.h"

namespace claudefs::client {

class PendingQueries {
 public:
  explicit PendingQueries(LeaseClock& clock) : clock_(clock) {}

  class [[nodiscard]] Query {
   public:
    Query(PendingQueries& all, InodeId inode) : all_(all), inode_(inode) {
      Pending& pending = all_.pending_[inode_];
      ++pending.count;
      pending.newest = all_.clock_.tick();
    }
    Query(const Query&) = delete;
    Query& operator=(const Query&) = delete;
    ~Query() {
      if (--all_.pending_.at(inode_).count == 0) all_.pending_.erase(inode_);
    }

   private:
    PendingQueries& all_;
    InodeId inode_;
  };
  // True if a call that began after `started` still waits. Then attributes from `started` must not be given.
  bool asked_since(InodeId inode, u64 started) const {
    const auto found = pending_.find(inode);
    return found != pending_.end() && found->second.newest > started && !CFS_MUTANT(older_answer_overtakes);
  }

 private:
  struct Pending {
    u32 count = 0;
    u64 newest = 0;  // on `clock_`
  };
  LeaseClock& clock_;
  std::map<InodeId, Pending> pending_;
};

}  // namespace claudefs::client
