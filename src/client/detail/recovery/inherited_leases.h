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

  // Without an inode, for a bulk recall, which must then skip those that may_have_changes().
  runtime::Task<void> before_recall(InodeId inode) {
    if (!exist || CFS_MUTANT(recovery_returns_leases_early)) co_return;
    co_await attributes_dropped.wait();
    if (!changed) co_await replayed.wait();
    if (may_have_changes(inode)) co_await replay_changes_of(inode);
    for_writing.erase(inode);
    std::erase_if(ranges, [inode](const meta::RangeLease& each) { return each.inode == inode; });
    if (meta::may_be_directory(inode)) co_await names_expired.wait();
  }
  bool may_have_changes(InodeId inode) const {
    return exist && !replayed.is_set() && (!changed || changed->contains(inode));
  }

  bool exist = false;
  runtime::Event replayed, attributes_dropped, names_expired;  // the last is set after the second
  std::optional<std::set<InodeId>> changed;                    // by the pending changes; nothing: any may be
  std::function<runtime::Task<void>(InodeId)> replay_changes_of;
  // Those that the pending changes rely on, for a new leader. Empty after the replay.
  std::set<InodeId> for_writing;
  std::vector<meta::RangeLease> ranges;
};

}  // namespace claudefs::client
