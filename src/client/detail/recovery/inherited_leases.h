// The leases of a dead process whose session this one continues. It does not know them, but the leaders do:
// so other clients wait until the changes made under them are durable, and the kernel's caches are dropped.
#pragma once

#include "base/mutant.h"
#include "meta/bulk_recall.h"
#include "meta/range_lease.h"
#include "runtime/sync.h"

namespace claudefs::client {

struct InheritedLeases {
  explicit InheritedLeases(runtime::Executor& executor)
      : replayed(executor), attributes_dropped(executor), names_expired(executor) {}

  runtime::Task<void> before_recall(InodeId inode) {
    if (!exist || CFS_MUTANT(recovery_returns_leases_early)) co_return;
    const bool is_file = inode != InodeId{} && !meta::may_be_directory(inode);
    if (!is_file || !in_use || in_use->contains(inode)) co_await replayed.wait();
    co_await (meta::may_be_directory(inode) ? names_expired : attributes_dropped).wait();
  }

  bool exist = false;
  runtime::Event replayed, attributes_dropped, names_expired;  // the last is set after the second
  // The files that are open or have pending changes. Nothing: any may, so each recall waits for the replay.
  std::optional<std::set<InodeId>> in_use;
  // Those that the pending changes rely on, for a new leader. Empty after the replay.
  std::set<InodeId> for_writing;
  std::vector<meta::RangeLease> ranges;
};

}  // namespace claudefs::client
