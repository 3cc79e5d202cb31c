// Mounts that lock and change a file in turns pass its write lease around, and each runs a whole transaction
// under it: docs/architecture/locks.md#slices. This affects only speed.
#pragma once

#include <map>
#include <memory>

#include "client/detail/delegation/delegations.h"
#include "client/detail/files/open_files.h"
#include "runtime/backoff.h"

namespace claudefs::client {

class LeaseSlices {
 public:
  LeaseSlices(Common common, ClusterSession& session, LeaseCache& leases, Delegations& held, OpenFiles& files)
      : common_(common), session_(session), leases_(leases), held_(held), files_(files) {}

  // Whether to call acquire() before a request for the file's attributes or for a lock.
  bool is_due(InodeId inode) const;
  Task<void> acquire(InodeId inode);

  // Once for each call of a program. It may wait for the end of the present slice.
  Task<void> before_lock(FilePtr file, Lock lock);
  void after_lock(const meta::SetLock& done);  // a grant or an unlock
  void after_refusal(const OpenFile& open) { note_writer(open); }
  void after_close(InodeId inode);

  // Returns when the recall may begin. The result must live until that has ended.
  Task<std::shared_ptr<void>> await_end(meta::RecallWithMode recall);

 private:
  struct File {
    explicit File(runtime::Executor& executor) : changed(executor) {}
    // What shows that programs here lock the file briefly, and that it is changed.
    runtime::Instant exclusive_until{}, brief_until{};
    bool has_grant = false;  // since the last unlock
    u32 requests_left = 0;   // until the next exclusive lock or refusal
    runtime::Instant not_before{};
    runtime::Backoff backoff{std::chrono::milliseconds(100), std::chrono::seconds(60)};

    // The present slice.
    u32 requests = 0, recalls = 0;  // under way
    u32 deferred = 0;               // locks that wait for the next slice
    bool has_old_lease = false;     // from before the request in line, which others get first
    bool had_exclusive = false;
    std::optional<runtime::Instant> locked_since;
    runtime::Instant idle_at{};  // without a lock, it ends then
    runtime::Condition changed;
  };
  using Shared = std::shared_ptr<File>;
  Shared find(InodeId inode) const;  // may be null
  Shared find_or_add(InodeId inode);
  void note_writer(const OpenFile& open);
  bool wants_slice(const File& file, InodeId inode) const;
  bool has_locks_at_shard(InodeId inode) const;
  Task<void> await_recall(Shared file, InodeId inode, u64 owner);
  Task<void> await_unlocks(Shared file, FilePtr open, u64 owner);
  bool is_in_turns(const File& file) const;
  runtime::Instant end_of_slice(const File& file, const meta::RecallWithMode& recall) const;

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  Delegations& held_;
  OpenFiles& files_;
  std::map<InodeId, Shared> known_;
  std::size_t prune_at_ = 0;  // this size of `known_`
};

}  // namespace claudefs::client
