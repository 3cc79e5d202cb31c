// Runs operations locally when all their inodes are delegated to this client, and commits them
// asynchronously: docs/architecture/held-directories.md. Every request of the session passes through. This
// class has the safety rules; DelegationPolicy chooses among what they allow.
#pragma once

#include <map>
#include <set>

#include "base/id_map.h"
#include "client/detail/delegation/entry_changes.h"
#include "client/detail/delegation/lock_steps.h"
#include "client/detail/delegation/policy.h"
#include "client/detail/delegation/step_queue.h"
#include "client/detail/quota/allowances.h"
#include "client/detail/replay/companion_names.h"
#include "client/detail/session/session.h"
#include "meta/held_rows.h"
#include "meta/lock_lease.h"

namespace claudefs::client {

struct SavedLosses;

class Delegations final : public RequestFilter {
 public:
  Delegations(Common common, ClusterSession& session, LeaseCache& leases, ShardLeaders& leaders,
              Allowances& allowances, ScanDetector& scans);

  Task<Result<Buffer>> execute(const Operation& op, cluster::RequestId id, StoreAgain store_again) override;
  Task<Result<Buffer>> resend(const Operation& op, cluster::RequestId id) override;

  // Reserves a queue slot for the commit of a closed file whose content is still being stored, so that later
  // operations become durable after it. False: the caller must wait for the commit. The content has so many
  // `bytes`, and none before the offset `from`.
  bool reserve_slot(InodeId file, u64 from, u64 bytes);
  bool release_slot(InodeId file) { return steps_.leave_place(file); }
  bool has_slot(InodeId file) const { return steps_.has_place(file); }
  bool has_last_slot(InodeId file) const { return steps_.has_last_place(file); }
  Task<void> gather(InodeId file) { return steps_.gather(file); }
  void before_mkdir(InodeId parent, u32 thread) { policy_->before_mkdir(parent, thread); }
  void hurry() { steps_.hurry(); }
  static bool can_be_held(const Inode& inode);
  // Gets the file's write lease and locks, whatever the policy says. False: they stay with the shard.
  enum class Slice : u8 { no, at_once, in_line };
  Task<bool> acquire_slice(InodeId file, Slice slice);
  std::optional<std::vector<meta::FileLock>> delegated_locks(InodeId file) const;
  // It hears of each grant and each unlock, here or at the shard.
  void set_lock_listener(std::function<void(const meta::SetLock&)> listener) {
    lock_listener_ = std::move(listener);
  }
  // An acknowledged change of the inode has failed. So do its next fsync, the next change of a name in it,
  // and the next take_loss().
  void note_failure(InodeId inode, const Error& error);
  void note_loss(Error error);  // without an inode
  void keep_unreported(Error loss);
  Result<void> take_loss();
  // While a program has the file open and has lost its lock, changes of the companion names fail.
  void block_companions(InodeId file, NameInDirectory name) {
    lost_locks_[file] = std::move(name);
    common_.recorder.losses_changed();
  }
  void unblock_companions(InodeId file) {
    lost_locks_.erase(file);
    common_.recorder.losses_changed();
  }
  Result<void> check_companion(const NameInDirectory& name) const;

  // Makes all durable that was answered until now.
  Task<Result<void>> flush();
  // The same for an fsync of this inode. Fails once if the inode's last changes were lost.
  Task<Result<void>> flush(InodeId inode);
  bool loss_is_known(InodeId inode);  // returns true if it was not
  SavedLosses losses() const;
  void restore_losses(const SavedLosses& saved);
  const ChangeCounts& changes() const { return steps_.counts(); }
  // The lease on this inode may not go yet, since the shard has not heard of all changes.
  bool needs(InodeId inode) const { return steps_.touches(inode); }
  // Gives the lease back as soon as the shard has all steps, so that the purge need not recall it.
  void closed_without_name(InodeId file);
  // True if the file has lost its last name and its last handle here, and the shard has not heard of it.
  bool has_unlinked(InodeId file) const { return unlinked_.contains(file); }
  // Before the lease goes to others, or is reduced.
  enum class Wanted : u8 { to_look, to_change, by_servers };
  Task<void> give_back(InodeId inode, Wanted wanted);
  // The session has ended. Returns the inodes whose last changes are lost.
  std::vector<InodeId> drop_all();
  Pending take_all(Recorder::Records& records);  // the same for a replay

 private:
  using Needs = Operation::Needs;
  static constexpr std::size_t kMaxRowBytes = 32 << 20;
  static constexpr u64 kMaxQueuedCommit = 1_MiB;  // its content stays in memory until it is durable
  struct Delegation {                             // its ACLs are always cached
    u64 since = 0;                                // of the write lease under which all of this is valid
    bool directory = false;
    bool current = false;                     // its attributes are the servers', plus the queued operations
    bool whole = false;                       // all extents or entries are cached
    bool locks = false;                       // so are its locks
    bool xattrs = false;                      // and all extended attributes
    u32 changes = 0;                          // local ones since it was loaded
    runtime::Instant used{};                  // by the last of these, or when it was loaded
    std::shared_ptr<LockSteps> lock_steps{};  // since its locks were loaded
  };
  struct IdGrant {
    InodeId next{};
    u32 left = 0;
    runtime::Instant not_before{};  // the servers cannot grant IDs now
  };
  struct Loading {
    explicit Loading(runtime::Executor& executor) : done(executor) {}
    bool invalidated = false;  // the inode has changed meanwhile
    bool is_in_line = false;   // for a slice; other clients get theirs first
    runtime::Event done;
  };
  class SynchronousChange;
  class Counted {  // while it lives
   public:
    explicit Counted(u32& count) : count_(count) { ++count_; }
    Counted(const Counted&) = delete;
    Counted& operator=(const Counted&) = delete;
    ~Counted() { --count_; }

   private:
    u32& count_;
  };

  // delegations.cpp: whether an operation may run locally.
  bool is_enabled(ShardId shard) const;
  bool disable_if_drained();
  const Delegation* find(InodeId inode) const;
  bool has_slot(const Operation& op) const;
  bool covers(InodeId inode, const Operation& op) const;
  bool lacks_extents(InodeId file, const Operation& op) const;  // of a delegated file
  std::optional<DelegationMiss> first_miss(const Operation& op, const meta::Claims& claims) const;
  bool may_acquire(const DelegationMiss& miss, bool first_attempt) const;
  bool may_span(const Operation& op, const meta::Claims& claims);
  bool may_queue(const Operation& op, const meta::Claims& claims, const StoreAgain& store_again) const;
  std::optional<ShardId> lacks_ids(ShardId shard, const meta::Claims& claims);
  std::optional<meta::Claims> claims_of(const Operation& op);
  static bool spans_shards(ShardId shard, const meta::Claims& claims);
  bool moves_directory(const meta::Rename& rename) const;  // into another one, or perhaps so
  std::vector<InodeId> path_of(const meta::Rename& move);  // empty if it cannot run locally
  // Who pays for an inode may have changed without a recall, because a directory has got its first quota.
  void follow_limits(ShardId shard);

  // local.cpp. Without a result, the servers must execute the operation.
  std::optional<Result<Buffer>> run_query(const Operation& op) const;
  std::optional<Buffer> with_known_inodes(const meta::ReadDirectory& op, const Buffer& listing) const;
  using Lacking = std::optional<std::pair<meta::Payers, meta::QuotaUse>>;  // set if an allowance would help
  std::optional<Result<Buffer>> run_mutation(const Operation& op, const meta::Claims& claims,
                                             const StoreAgain& store_again, Lacking& lacking);
  meta::Step step_for(const Operation& op, const meta::Claims& claims);
  void record_mutation(const Operation& op, const std::vector<InodeId>& inodes, InodeId created);
  void follow_local_lock(const meta::SetLock& op, std::vector<meta::FileLock> before);
  meta::HeldRows::Pays payer(const Operation& op, Lacking& lacking);

  // acquire.cpp
  Task<bool> acquire(DelegationMiss miss, DelegationBatch batch);
  std::vector<InodeId> files_for(const DelegationMiss& miss, const DelegationBatch& batch);
  Task<bool> acquire_one(InodeId inode, Needs needs, Slice slice = Slice::no);
  Task<void> acquire_uncontended(ShardId shard, meta::AcquireFree wanted, Needs needs);
  void adopt_file(u64 started, const Inode& inode);
  Task<Result<bool>> load(InodeId inode, Loading* loading, Needs needs, Slice slice);
  Task<Result<meta::LockLeaseReply>> request_lease(InodeId inode, Loading* loading, Needs needs, Slice slice);
  // For an inode whose lease is new. It may update `*now`. Nothing: it cannot be delegated.
  Task<Result<std::optional<Delegation>>> load_anew(Inode* now, Needs needs);
  // The same for the range of a split directory or fragment. Returns its first cookie.
  Task<Result<std::optional<u64>>> load_range(Inode* now);
  Task<Result<std::vector<meta::FileLock>>> fetch_locks(InodeId inode);
  bool adopt_locks(InodeId inode, std::vector<meta::FileLock> locks);
  // Omits the inodes that cannot be delegated. Sends a request only for ACLs, or for Needs::xattrs.
  Task<Result<std::map<InodeId, meta::KnownXattrs>>> load_xattrs(std::vector<Inode> inodes, Needs needs);
  Task<Result<void>> load_entries(InodeId directory, u64 first_cookie);
  Task<Result<void>> get_ids(ShardId shard);

  // conflicts.cpp
  Result<void> report_conflict(const Operation& op);
  struct Before {
    StepBasis basis;
    std::optional<Inode> file;  // see file_at_stake()
  };
  Before before_step(const Operation& op, const meta::Claims& claims) const;
  StepBasis after_step(u16 kind, Before before);
  void record_basis(InodeId file);

  // evict.cpp
  void invalidate_load(InodeId inode);
  void evict(InodeId inode);
  void evict_all();
  void trim();
  std::vector<InodeId> by_last_use(bool directories) const;  // least recently used first
  void evict_directories(u64 bytes_left, runtime::Instant unused_since);
  bool has_room_for_range();
  void settled(InodeId inode);

  // synchronous.cpp
  bool must_flush_before(const Operation& op, bool changes, const std::optional<meta::Claims>& claims) const;
  Task<Result<void>> flush_before(const Operation& op, const std::optional<meta::Claims>& claims);
  u64 start_batch_before(const Operation& op);
  Task<Result<Buffer>> create_after(u64 batch, const Operation& op, cluster::RequestId id,
                                    const std::optional<meta::Claims>& claims);
  void claim_fragments(const Operation& op, meta::Claims& claims) const;
  Task<Result<Buffer>> send(const Operation& op, cluster::RequestId id, std::optional<meta::Claims> claims);
  void follow(const Operation& op, const std::optional<meta::Claims>& claims, const Result<Buffer>& reply,
              const std::vector<EntryChange>& entries);
  Task<Result<std::vector<EntryChange>>> fetch_entries(const Operation& op);
  bool follow_commit(const Buffer& reply);
  void evict_targets(const Operation& op, const Result<Buffer>& reply);
  bool knows_entries(InodeId directory) const;
  std::optional<meta::Dentry> known_entry(InodeId directory, const std::string& name) const;
  bool follow_entry(const EntryChange& change);
  void follow_lock(const meta::SetLock& op, const Result<Buffer>& reply);
  void follow_access_times(const meta::NoteAccessed& op);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  ShardLeaders& leaders_;
  Allowances& allowances_;
  StepQueue steps_;
  std::unique_ptr<DelegationPolicy> policy_;
  meta::HeldRows rows_;
  IdMap<InodeId, Delegation> held_;
  std::map<InodeId, InodeId> fragments_;  // the directory of each that is held, is being loaded, or has steps
  std::map<ShardId, IdGrant> granted_;
  std::multiset<InodeId> in_flight_;          // the inodes of synchronous changes
  u32 untracked_in_flight_ = 0;               // synchronous changes whose inodes were not looked up
  u32 renames_in_flight_ = 0;                 // each may give a delegated directory another parent
  std::map<ShardId, meta::Hlc> limits_seen_;  // ShardLeaders::limited_at()
  std::map<InodeId, std::shared_ptr<Loading>> loading_;
  std::set<InodeId> lost_;      // their last changes went with a session, and no fsync has said so yet
  std::set<InodeId> unlinked_;  // their leases can go when the shards have heard of it
  std::map<InodeId, FileBasis> files_;  // see Pending::files
  std::set<InodeId> conflicts_;         // no change of a name in them has reported it yet
  std::map<InodeId, NameInDirectory> lost_locks_;
  std::function<void(const meta::SetLock&)> lock_listener_ = [](const meta::SetLock&) {};
  Error last_conflict_;
  std::optional<Error> unreported_;  // the worst loss since the last take_loss()
};

}  // namespace claudefs::client
