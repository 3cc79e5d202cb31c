// Answers requests here when this client alone holds all that they are about, and has the servers told
// afterwards: docs/architecture/held-directories.md. Every request of the session passes through.
#pragma once

#include <map>
#include <set>

#include "base/id_map.h"
#include "client/detail/delegation/entry_changes.h"
#include "client/detail/delegation/step_queue.h"
#include "client/detail/delegation/worth_holding.h"
#include "client/detail/quota/allowances.h"
#include "client/detail/replay/companion_names.h"
#include "client/detail/session/session.h"
#include "meta/held_rows.h"

namespace claudefs::client {

class HeldInodes final : public RequestFilter {
 public:
  HeldInodes(Common common, ClusterSession& session, LeaseCache& leases, ShardLeaders& leaders,
             Allowances& allowances);

  Task<Result<Buffer>> pass(ShardId shard, u16 kind, cluster::RequestId id, Buffer body,
                            StoreAgain store_again) override;
  Task<Result<Buffer>> pass_to_servers(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) override;

  // Keeps a place for the commit of a closed file whose content is still being stored: what is done from now
  // on becomes durable after it. False: the caller must wait for the commit. leave_place() ends it.
  // The content has so many `bytes`, and none before the offset `from`.
  bool keep_place(InodeId file, u64 from, u64 bytes);
  bool leave_place(InodeId file) { return steps_.leave_place(file); }
  bool has_place(InodeId file) const { return steps_.has_place(file); }
  bool has_last_place(InodeId file) const { return steps_.has_last_place(file); }
  Task<void> gather(InodeId file) { return steps_.gather(file); }
  void hurry() { steps_.hurry(); }
  // An acknowledged change of the inode has failed. So do its next fsync, the next change of a name in it,
  // and the next sync().
  void note_failure(InodeId inode, const Error& error);
  // While a program has the file open and has lost its lock, changes of the companion names fail.
  void block_companions(InodeId file, NameInDirectory name) { lost_locks_[file] = std::move(name); }
  void unblock_companions(InodeId file) { lost_locks_.erase(file); }
  Result<void> check_companion(const NameInDirectory& name) const;

  // Makes all durable that was answered until now.
  Task<Result<void>> flush();
  Task<Result<void>> sync();  // the same, but fails once after note_failure()
  // The same for an fsync of this inode. Fails once if the inode's last changes were lost.
  Task<Result<void>> flush(InodeId inode);
  void loss_is_known(InodeId inode) { lost_.erase(inode); }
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
  Pending take_all();  // the same for a replay

 private:
  static constexpr std::size_t kRowBytesMost = 32 << 20;
  struct Held {     // its access control lists are always known
    u64 since = 0;  // of the write lease under which all of this is known
    bool directory = false;
    bool current = false;     // its attributes are as the servers have them, but for steps that are under way
    bool whole = false;       // all extents are known too; of a directory, all entries
    bool locks = false;       // so are the locks on the file
    bool xattrs = false;      // and all extended attributes
    u32 steps = 0;            // that have changed it since it was loaded
    runtime::Instant used{};  // by the last of these, or when it was loaded
  };
  enum class Also : u8 { nothing, locks, xattrs };  // what is loaded beside the attributes of a file
  struct Granted {
    InodeId next{};
    u32 left = 0;
    u32 used = 0;  // since `counted_from`
    runtime::Instant counted_from{};
    runtime::Instant not_before{};  // do not ask: the servers cannot give ids now
  };
  struct Loading {  // the inode is being asked for
    explicit Loading(runtime::Executor& executor) : done(executor) {}
    bool disturbed = false;  // and changed meanwhile
    runtime::Event done;
  };
  class ChangeElsewhere;
  class Counted {  // while it lives
   public:
    explicit Counted(u32& count) : count_(count) { ++count_; }
    Counted(const Counted&) = delete;
    Counted& operator=(const Counted&) = delete;
    ~Counted() { --count_; }

   private:
    u32& count_;
  };

  // True if the program changes the attributes of one file after the other, or writes again and again. Then
  // it is cheaper to get each file.
  bool goes_on_with_small_changes(InodeId file, u16 kind, const Buffer& body);
  // True if the program changes a tree, and comes to a directory that nobody else is known to use.
  bool comes_to_next_directory(u16 kind, InodeId directory);
  bool is_on(ShardId shard) const;
  bool has_place(u16 kind, const std::optional<meta::Claims>& claims) const;
  // With names=sync, when no step is left: forgets what is held. Then requests go to the servers as they are.
  bool turn_off();
  const Held* find(InodeId inode) const;
  bool suffices(InodeId inode, u16 kind, const Buffer& body) const;
  bool lacks_extents(InodeId file, u16 kind, const Buffer& body) const;  // of a file that is held
  // The first inode that the request needs and that is not held; 0: none.
  InodeId missing(const meta::Claims& claims, u16 kind, const Buffer& body) const;
  // held_inodes_load.cpp
  Task<bool> get(InodeId inode, Also also);
  // Gets the file behind a name that the request changes. A program that goes through a directory, like rm
  // -r, gets the next files with it.
  Task<bool> get_behind_name(InodeId file, u16 kind, Buffer body);
  // A program that changes one older file after the other gets their neighbours by id, too.
  Task<bool> get_with_next(InodeId inode, Also also);
  Task<void> get_free(ShardId shard, meta::AcquireFree wanted, Also also);
  Task<Result<bool>> load(InodeId inode, const Loading* loading, Also also);
  // Learns what belongs to an inode whose lease is new. It may make `*now` newer. Nothing: it cannot be held.
  Task<Result<std::optional<Held>>> load_anew(Inode* now, Also also);
  // The same for the range of a split directory or fragment. Returns its first cookie.
  Task<Result<std::optional<u64>>> load_range(Inode* now);
  Task<Result<bool>> load_locks(InodeId inode);
  // Leaves out the inodes that cannot be held. Asks only if some have access control lists, or for
  // Also::xattrs.
  Task<Result<std::map<InodeId, meta::KnownXattrs>>> load_xattrs(std::vector<Inode> inodes, Also also);
  Task<Result<void>> load_entries(InodeId directory, u64 first_cookie);
  Task<Result<void>> get_ids(ShardId shard);

  // held_inodes_replay.cpp
  Result<void> report_conflict(u16 kind, const Buffer& body);
  struct Before {
    StepBasis basis;
    std::optional<Inode> file;  // see file_at_stake()
  };
  Before before_step(u16 kind, const Buffer& body, const meta::Claims& claims) const;
  StepBasis after_step(u16 kind, Before before);

  // held_inodes_forget.cpp
  void forget(InodeId inode);
  void forget_all();
  void make_room();
  std::vector<InodeId> by_last_use(bool directories) const;  // the one used longest ago comes first
  void forget_names(u64 bytes_left, runtime::Instant unused_since);
  bool has_room_for_range();
  void settled(InodeId inode);

  std::optional<meta::Claims> claims_of(ShardId shard, u16 kind, const Buffer& body);
  std::optional<meta::Claims> claims_in_all_shards(ShardId shard, u16 kind, const Buffer& body);
  bool moves_directory(const meta::Rename& rename) const;  // into another one, or perhaps so
  std::vector<InodeId> path_of(const meta::Rename& move);  // empty if it cannot be a step
  // False if no step can do it, so that it would be of no use to get what it changes.
  bool may_span(u16 kind, const Buffer& body, const meta::Claims& claims);
  std::optional<ShardId> lacks_ids(ShardId shard, const meta::Claims& claims);
  // Nothing: the servers must answer.
  std::optional<Result<Buffer>> answer(ShardId shard, u16 kind, const Buffer& body) const;
  std::optional<Buffer> with_known_inodes(const Buffer& read, const Buffer& listing) const;
  // Then `lacking` is set if an allowance would help.
  using Lacking = std::optional<std::pair<meta::Payers, meta::QuotaUse>>;
  std::optional<Result<Buffer>> change(ShardId shard, u16 kind, const Buffer& body,
                                       const meta::Claims& claims, const StoreAgain& store_again,
                                       Lacking& lacking);
  bool goes_elsewhere(Granted& granted);  // true if the next directory is to be made in another shard
  meta::HeldRows::Pays payer(ShardId shard, u16 kind, const Buffer& body, Lacking& lacking);
  // Who pays for an inode may have changed without a recall, because a directory has got its first quota.
  void follow_limits(ShardId shard);

  // held_inodes_follow.cpp
  bool comes_behind(u16 kind, bool changes, const std::optional<meta::Claims>& claims) const;
  void claim_fragments(u16 kind, meta::Claims& claims) const;
  bool may_overtake(ShardId shard, u16 kind, const std::optional<meta::Claims>& claims) const;
  Task<Result<Buffer>> send(ShardId shard, u16 kind, cluster::RequestId id, Buffer body,
                            std::optional<meta::Claims> claims);
  void follow(u16 kind, const Buffer& body, const std::optional<meta::Claims>& claims,
              const Result<Buffer>& reply, const std::vector<EntryChange>& entries);
  Task<Result<std::vector<EntryChange>>> ask_for_entries(u16 kind, Buffer body);
  bool follow_commit(const Buffer& reply);
  void forget_behind(u16 kind, const Buffer& body, const Result<Buffer>& reply);
  bool knows_entries(InodeId directory) const;
  std::optional<meta::Dentry> known_entry(InodeId directory, const std::string& name) const;
  bool follow_entry(const EntryChange& change);
  void follow_lock(const Buffer& body, InodeId inode);
  void note_accessed(const Buffer& body);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  ShardLeaders& leaders_;
  Allowances& allowances_;
  StepQueue steps_;
  meta::HeldRows rows_;
  IdMap<InodeId, Held> held_;
  std::map<InodeId, InodeId> fragments_;  // the directory of each that is held, is being loaded, or has steps
  std::map<ShardId, Granted> granted_;
  u32 spread_credit_ = 0;  // inodes that were made here, less what directories in other shards have cost
  WorthHolding worth_;
  std::multiset<InodeId> elsewhere_;  // inodes that servers change now for this client
  struct Streak {                     // of changes that follow each other
    u32 length = 0;
    runtime::Instant last{};
    void go_on(runtime::Instant now);
    void keep(runtime::Instant now);
  };
  Streak removals_, small_changes_, older_files_;
  struct Removed {              // files that steps have unlinked
    std::size_t since_get = 0;  // since one had to be got for that
    InodeId last{};
    u32 ascending = 0;  // so many in a row had a larger id than the one before
    void add(InodeId file);
  } removed_;
  std::map<ShardId, meta::Hlc> limits_seen_;  // ShardLeaders::limited_at()
  u32 unseen_ = 0;                            // changes under way of which nobody looked up the inodes
  u32 renames_elsewhere_ = 0;                 // each may give a held directory another parent
  std::map<InodeId, std::shared_ptr<Loading>> loading_;
  std::set<InodeId> lost_;      // their last changes went with a session, and no fsync has said so yet
  std::set<InodeId> unlinked_;  // their leases can go when the shards have heard of it
  std::map<InodeId, FileBasis> files_;  // see Pending::files
  std::set<InodeId> conflicts_;         // no change of a name in them has reported it yet
  std::map<InodeId, NameInDirectory> lost_locks_;
  Error last_conflict_;
  bool conflict_unsynced_ = false;  // no sync() has reported it yet
};

}  // namespace claudefs::client
