// All heuristics of delegation. They affect only speed: Delegations must be correct whatever they decide.
#pragma once

#include <map>
#include <memory>

#include "base/lru.h"
#include "client/detail/prefetch/scan_detector.h"
#include "client/detail/session/operation.h"
#include "runtime/backoff.h"
#include "runtime/env.h"

namespace claudefs::client {

inline constexpr u64 kMaxDelegatedEntries = 131'072;  // of a directory; larger ones are split

// An operation cannot run locally, because too little of this inode is cached.
struct DelegationMiss {
  const Operation& op;
  InodeId inode{};
  bool is_target = false;     // one of the operation's names leads to it
  bool is_delegated = false;  // but something else is missing, such as its locks
  bool is_stale = false;      // delegated, but its attributes must be fetched again
  bool queue_is_busy = false;
};

// Further files to acquire in the same request.
struct DelegationBatch {
  // `nearby`: files with adjacent inode numbers and read leases. The others follow an unlink's directory.
  enum class Order : u8 { nearby, listing, inode_number };
  std::size_t size = 0;
  Order order = Order::nearby;
  bool recall = false;
};

class DelegationPolicy {
 public:
  DelegationPolicy(runtime::Env& env, ScanDetector& scans) : env_(env), scans_(scans) {}
  virtual ~DelegationPolicy() = default;

  // --- Decisions.
  virtual std::optional<DelegationBatch> should_acquire(const DelegationMiss& miss);
  virtual bool should_list(const meta::Inode& directory);  // otherwise it is not delegated
  // Whether to take a file from its readers, to grant its locks locally. `attributes` may be null.
  virtual bool should_recall_for_locks(InodeId file, const meta::Inode* attributes);
  virtual bool should_spread(InodeId parent);  // whether the servers place its next subdirectory
  // After a synchronous rename with an unclear result: whether to look up its names, or evict the directory.
  virtual bool should_refresh(const meta::Inode& directory);
  // For the commit of an fsync. `can_share`: operations that nobody waits for yet would go with it.
  virtual bool should_queue_sync(bool can_share);
  virtual bool is_contended(InodeId inode);

  // --- Observations.
  void on_local(const Operation& op, InodeId target);
  void on_synchronous(InodeId inode, u32 changes = 1);
  void before_mkdir(InodeId parent, u32 thread);  // 0: the thread is not known
  void on_new_directory(InodeId directory);
  void on_refused(InodeId inode);
  void on_batch(const Operation& op, const std::vector<InodeId>& files);
  void on_batch_refused();
  void on_remote_read(InodeId inode);
  void on_remote_write(InodeId inode);
  void on_split(InodeId directory, u32 changes);  // or a merge, after so many local changes
  bool has_history(InodeId inode) { return history_.find(inode) != nullptr; }
  void clear() { history_.clear(); }

 protected:
  runtime::Env& env_;

 private:
  static constexpr runtime::Duration kMinBackoff = std::chrono::seconds(2);
  static constexpr runtime::Duration kMaxBackoff = std::chrono::seconds(60);
  struct History {
    u32 changes = 0;
    u32 recall_at = 256;  // changes
    u64 entries = 0;
    runtime::Instant not_before{};
    runtime::Backoff backoff{kMinBackoff, kMaxBackoff};
  };
  struct Created {
    u32 inodes = 0;
    runtime::Instant since{};
  };
  struct Subdirectories {
    u64 count = 0;
    u64 created_before = 0;  // `all_created_` at the first
  };
  // The threads that have made their first directory in one parent.
  struct NewThreads {
    u32 count = 0;
    runtime::Instant last_at{};
    bool spreads_next = false;  // Linux locks the parent, so the next mkdir there is the same call
  };
  History& history(InodeId inode);
  bool is_changed_often(InodeId inode);
  bool enters_next_directory(const DelegationMiss& miss);

  ScanDetector& scans_;
  Lru<InodeId, History> history_{4096};
  u64 listing_credit_ = 0;  // entries that may be listed in any directory
  std::map<ShardId, Created> created_;
  Lru<u32, bool> made_directory_{4096};                // threads
  Lru<InodeId, NewThreads> new_threads_{256};          // by parent
  Lru<InodeId, Subdirectories> subdirectories_{4096};  // by parent
  u64 all_created_ = 0;
  u32 spread_credit_ = 0;  // inodes created here, less the cost of directories in other shards
};

// For Options::random_delegation.
std::unique_ptr<DelegationPolicy> make_random_policy(runtime::Env& env, ScanDetector& scans);

}  // namespace claudefs::client
