// Linux looks up the source of a rename, then its target. If both are one inode, vfs_rename() returns success
// without a request. So if another mount does the same rename between the two lookups, both would succeed.
// This detects such a second lookup. ESTALE then makes Linux restart the call: docs/architecture/kernel.md.
#pragma once

#include "access/fuse/detail/request.h"
#include "access/fuse/kernel/dentry_table.h"
#include "client/types.h"

namespace claudefs::access::fuse::detail {

class RenameRaces {
 public:
  struct Lookup {
    u32 thread = 0;
    Place place;
    runtime::Instant received_at;
  };
  RenameRaces(runtime::Env& env, DentryTable& dentries, bool walks_need_attributes)
      : env_(env), dentries_(dentries), walks_need_attributes_(walks_need_attributes) {}

  // The session calls begin() for every request. It dispatches a lookup again while take_recheck() is true,
  // and calls finish() just before it replies.
  void begin(const Request& request);
  bool take_recheck(const Request& request);
  void finish(const Request& request);
  void attributes_sent(InodeId directory) { attributes_sent_at_[directory] = env_.now(); }
  void forget(InodeId inode) { attributes_sent_at_.erase(inode); }

  // Returns another name of `found` that the thread may hold as the source of a rename, each name once.
  std::optional<Place> source_of(const Lookup& lookup, const client::Inode& found);
  // False if source_of() finds nothing for the place, apart from what the dentry table has.
  bool may_hold_elsewhere(InodeId inode, const Place& place) const;
  // The handler calls one of these: the lookup gets ESTALE, it has found an inode, or it has failed.
  void restart(const Lookup& lookup, const Place& source);
  void found(const Lookup& lookup, InodeId inode);
  void reset(u32 thread);

 private:
  struct Source {
    Place place;
    Dentry dentry;
  };
  // What a thread's earlier requests say about its current system call.
  struct History {
    std::optional<Source> looked_up;               // by its last request
    runtime::Instant walked_after{};               // it holds no dentry that had timed out by then
    std::optional<runtime::Instant> restarted_at;  // set while the call may be in its only retry
  };
  // After a failed revalidation, Linux looks up the same name again. Both requests are one step of the call.
  struct Repeat {
    Place place;
    History history;
  };
  struct Thread {
    History history;
    std::optional<Repeat> repeat;
  };
  struct Attempt {
    History history;
    std::optional<Dentry> revalidates;
    std::vector<Place> checked_sources;
    InodeId checked_inode{};
    InodeId found{};
    bool restarts = false;
    bool needs_recheck = false;
  };

  Thread& track(u32 thread);
  runtime::Instant earliest_walk(const Request& lookup) const;
  Attempt* attempt_of(u32 thread, const Place& place);
  std::vector<Source> cached_sources(const Lookup& lookup, const History& history, InodeId inode) const;
  bool kernel_knows_move(const Source& source, const Place& target) const;

  runtime::Env& env_;
  DentryTable& dentries_;
  bool walks_need_attributes_;
  std::map<InodeId, runtime::Instant> attributes_sent_at_;
  std::map<u32, Thread> threads_;
  std::map<std::pair<u32, Place>, Attempt> attempts_;  // lookups in progress
  // Dentries whose revalidation has failed. That takes no lock, so a rename may still be using them.
  std::map<Place, Dentry> dropped_;
};

}  // namespace claudefs::access::fuse::detail
