// The lease under which a client grants a file's locks by itself: docs/architecture/locks.md#slices. These
// have the kinds of AcquireLease and Recall, and older releases read them as such.
#pragma once

#include <optional>
#include <vector>

#include "meta/lease_operations.h"

namespace claudefs::meta {

// For so long a holder may put a recall off, and a request for a slice waits for other sessions' locks.
inline constexpr runtime::Duration kMaxSlice{250'000'000};

struct LockLeaseReply : InodeReply {
  // All locks on the file. Unless the session has the write lease and is alone with them, one without a
  // session. Nothing: an older leader.
  std::optional<std::vector<FileLock>> locks;
  Term term{};  // these two number the grant
  u64 sequence = 0;
  static auto fields(auto& self) {
    return join_fields(InodeReply::fields(self), field_list(self.locks, self.term, self.sequence));
  }
};
struct AcquireLockLease : AcquireLease {
  using Reply = LockLeaseReply;
  bool with_locks = false;
  bool is_slice = false;  // waits behind earlier such requests. If that takes long, it gets only a read lease
  static auto fields(auto& self) {
    return join_fields(AcquireLease::fields(self), field_list(self.with_locks, self.is_slice));
  }
};

struct RecallWithMode : Recall {
  bool is_write = false;  // the lease that the leader has granted; that reply may still be on its way
  static auto fields(auto& self) { return join_fields(Recall::fields(self), field_list(self.is_write)); }
};

}  // namespace claudefs::meta
