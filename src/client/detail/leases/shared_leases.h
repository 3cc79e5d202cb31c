// The shared leases of this client on directories that others change too, and the names that are delegated to
// it there: docs/architecture/shared-directories.md. A `place` is a directory, or a fragment of one.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "base/lru.h"
#include "client/detail/leases/lease_cache.h"
#include "client/detail/names/fragments.h"
#include "client/detail/session/session.h"
#include "meta/shared_directory.h"

namespace claudefs::client {

class SharedLeases {
 public:
  using Reply = meta::ShareDirectory::Reply;
  struct Name {
    std::string text;
    u64 delegation = 0;
    u64 step = 0;  // the number of its last change in the queue
    runtime::Instant since{};
    meta::Hlc limited{};    // ShardLeaders::limited_at() when it was requested
    bool requested = true;  // the reply has not come yet
    bool retired = false;   // what is known of it may be outdated
  };
  struct Lease {
    InodeId place{};
    bool held = false;  // else only requested
    bool returning = false;
    bool over = false;
    u32 requests = 0;
    Inode inode;
    meta::AccessLists lists;
    std::optional<meta::Time> shown;  // the latest mtime, until it is being committed
    Record shown_record{};
    std::map<u64, Name> names;  // by cookie
    u64 swept_durable = 0;
    runtime::Instant swept_at{};
  };
  using LeasePtr = std::shared_ptr<Lease>;

  SharedLeases(Common common, ClusterSession& session, const LeaseCache& leases, ShardLeaders& leaders,
               const Fragments& fragments);
  void enable() { enabled_ = true; }
  bool is_enabled() const { return enabled_ && session_.level() >= meta::kSharedDirectoryLevel; }

  // --- Heuristics.
  void note_reply(InodeId place);  // one without a lease shows contention
  void note_attributes(const Inode& place);
  void note_change(InodeId place, bool creates);
  void note_opened(const Inode& directory);  // with its exact attributes
  bool should_request(InodeId place);
  void guess_intent(meta::ShareDirectory& lookup);

  // --- Attributes.
  Task<Result<bool>> join(InodeId directory);
  const Lease* covering(InodeId directory) const;  // any fragment has the directory's permissions
  // The mtime and ctime are later with each call, the link count is 1 for unknown, and the size is
  // approximate.
  std::optional<Inode> estimate(InodeId directory);
  bool owes_time(InodeId directory) const { return owed_.contains(directory); }
  Task<void> time_committed(InodeId directory);
  bool may_be_shared(InodeId directory) const;

  // --- Names.
  bool holds(InodeId place) const;                                      // also while it is not trusted
  const Name* find_name(InodeId place, const std::string& name) const;  // or another one with its hash
  bool covers(InodeId place, const std::string& name) const;
  // Adds to the request the names that are no longer needed, and returns them.
  std::vector<std::string> release_names(meta::ShareDirectory& request, u64 durable);
  // Needs returned(), and for a name that find_name() has none. With a `delegation` in the reply, covers()
  // may be true from now on.
  Task<Result<Reply>> request(meta::ShareDirectory request);
  void note_step(InodeId place, const std::string& name, u64 number);
  void retire_names(InodeId place);
  void retire_all_names();

  // --- Returning. Between begin_return() and end_return(), flush the steps and commit the time.
  LeasePtr begin_return(InodeId place);  // null: it is not held, or is being returned already
  Task<void> commit_time(LeasePtr lease);
  void end_return(const LeasePtr& lease);
  Task<void> returned(InodeId place);
  std::vector<InodeId> places() const;
  Task<void> commit_all_times();  // before the session ends

  std::vector<meta::SharedLease> reclaim(ShardId shard);
  void session_ended();

  std::size_t size() const { return places_.size(); }
  u64 steps() const { return steps_; }

 private:
  struct History {
    runtime::Instant contended_until{};
    runtime::Instant not_before{};
    u8 creates = 0, unlinks = 0;  // so many lookups are expected to precede one
    meta::Time shown;             // of a directory
    // The directory's ctime when it was opened, until a later change is seen.
    std::optional<meta::Time> unchanged_since;
  };
  History& history(InodeId place);
  Lease* find(InodeId place) const;
  bool is_trusted(const Lease& lease) const;
  void adopt(const LeasePtr& lease, const Reply& reply);
  void erase(const LeasePtr& lease);

  Common common_;
  ClusterSession& session_;
  const LeaseCache& leases_;
  ShardLeaders& leaders_;
  const Fragments& fragments_;
  bool enabled_ = false;
  std::map<InodeId, LeasePtr> places_;
  std::set<std::pair<InodeId, InodeId>> by_directory_;  // the places that are held
  std::multiset<InodeId> owed_;                         // directories whose times are being committed
  Lru<InodeId, History> history_{4096};
  u64 steps_ = 0;
  runtime::Condition changed_;
};

}  // namespace claudefs::client
