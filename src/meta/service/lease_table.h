// Who holds which lease in one shard. This is plain bookkeeping by the shard's leader; nothing here waits.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "cluster/shard_call.h"
#include "meta/service/range_table.h"
#include "meta/service/shared_table.h"

namespace claudefs::meta {

using cluster::LeaseGrant;
using cluster::LeaseMode;

class LeaseTable {
 public:
  // The sessions whose leases must be recalled before `session` reads the inode or, with `changes`, changes
  // it. Of its own leases, only a range lease is in the way. Shared leases are left to the caller.
  std::vector<SessionId> in_the_way(InodeId inode, SessionId session, bool changes) const;
  std::vector<SessionId> holders(InodeId inode) const;  // of read and write leases
  RangeTable& ranges() { return ranges_; }
  const RangeTable& ranges() const { return ranges_; }
  SharedTable& shared() { return shared_; }
  const SharedTable& shared() const { return shared_; }
  bool holds_more(InodeId inode, SessionId session, LeaseMode than) const {
    return mode_of(inode, session) > than || ranges_.find(inode, session) != nullptr ||
           shared_.holds(inode, session);
  }
  LeaseMode mode_of(InodeId inode, SessionId session) const;
  // Up to `most` files with the next higher IDs, or lower ones, on which the session has this lease.
  std::vector<InodeId> files_near(InodeId inode, SessionId session, LeaseMode mode, std::size_t most,
                                  bool upwards) const;
  bool has_writer(InodeId inode) const;

  // While a session changes an inode, no other session is granted a lease on it.
  void begin_change(InodeId inode, SessionId session);
  void end_change(InodeId inode, SessionId session);
  bool changed_by_others(InodeId inode, SessionId session) const;

  // While a session's lease is being recalled, it is granted nothing on that inode.
  void begin_recall(InodeId inode, SessionId session) { recalled_.emplace(inode, session); }
  void end_recall(InodeId inode, SessionId session) { recalled_.erase({inode, session}); }
  bool is_recalled(InodeId inode, SessionId session) const { return recalled_.contains({inode, session}); }
  bool is_recalled(InodeId inode) const {
    const auto first = recalled_.lower_bound({inode, SessionId{}});
    return first != recalled_.end() && first->first == inode;
  }
  const auto& recalls() const { return recalled_; }

  // Returns the lease that `session` has now: `wanted` or less, or what it had before if that is more.
  LeaseMode grant(InodeId inode, SessionId session, LeaseMode wanted, u64 sequence);
  // Records a lease that a former leader granted. It exists already, so changes and recalls under way do not
  // matter.
  void restore(InodeId inode, SessionId session, LeaseMode mode, u64 sequence);
  void reduce(InodeId inode, SessionId session, LeaseMode to);
  // Does nothing if the session has been granted a lease after `sequence`.
  void release(InodeId inode, SessionId session, u64 sequence);
  void drop_session(SessionId session);
  std::size_t size() const { return leases_; }
  struct Count {
    u64 read = 0;
    u64 write = 0;
  };
  void add_counts(std::map<SessionId, Count>& to) const;  // takes time for every lease in the table

 private:
  struct Holder {
    LeaseMode mode = LeaseMode::none;
    u64 sequence = 0;
  };
  struct Entry {
    std::map<SessionId, Holder> holders;
    std::map<SessionId, u32> changes;  // under way
    u32 writers = 0;                   // of the holders, which may be thousands
    void set_mode(Holder& holder, LeaseMode mode);
    bool empty() const { return holders.empty() && changes.empty(); }
  };
  void erase(std::map<InodeId, Entry>::iterator at, SessionId session);

  std::map<InodeId, Entry> entries_;
  RangeTable ranges_;
  SharedTable shared_;
  std::set<std::pair<InodeId, SessionId>> recalled_;
  std::size_t leases_ = 0;
};

}  // namespace claudefs::meta
