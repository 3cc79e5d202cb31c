// Sessions, leases and waits for locks on one reactor: what the leaders of its shards know and do beyond the
// replicated state. docs/architecture/leases.md.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "meta/claims.h"
#include "meta/lease_operations.h"
#include "meta/lock_lease.h"
#include "meta/service/contested_directories.h"
#include "meta/service/followed_files.h"
#include "meta/service/growth_limit.h"
#include "meta/service/lease_table.h"
#include "meta/service/lock_queue.h"
#include "meta/service/lock_waits.h"
#include "meta/service/purge_watch.h"
#include "meta/service/session_board.h"
#include "meta/shard_service.h"
#include "meta/shared_directory.h"
#include "meta/shared_sessions.h"
#include "meta/snapshots.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::meta {

// The time in which a volume's clients write through, for one snapshot.
struct SnapshotWindow {
  SnapshotId id{};
  runtime::Instant until{};
  bool broken = false;
  std::set<SessionId> unflushed;
};

// One session goes through files on which another one has leases.
struct LeaseSweep {
  using Key = std::tuple<SessionId, SessionId, bool>;  // the session, the holder, Recall::keep_read
  InodeId last{};                                      // the file of the last recall
  InodeId end{};                                       // the highest one that was recalled with it
  std::size_t window = 0;                              // files that follow a recall
  runtime::Instant until{};
};

// The requests for slices of one file.
struct SliceLine {
  explicit SliceLine(runtime::Executor& executor) : first(executor) {}
  runtime::Mutex first;
  u64 refusals = 0;  // each is for all that wait at that time
};

// A shard that this node leads.
struct LedShard {
  LedShard(ShardId shard_, Term term_, runtime::Instant now, runtime::Executor& executor)
      : shard(shard_), term(term_), since(now), changed(executor), lock_turns_changed(executor) {}
  ShardId shard;
  Term term;
  runtime::Instant since;
  bool over = false;             // this node no longer leads it
  std::set<SessionId> attached;  // sessions that may hold something here
  // May have held leases under the former leader, and have not reclaimed them.
  std::set<SessionId> unreclaimed;
  std::set<SessionId> fencing;                   // a proposal to fence them is under way
  std::map<SessionId, u32> withheld;             // see LeaseKeeper::Withheld
  std::shared_ptr<const raft::LeaderSign> sign;  // null: the shard is not on a SessionBoard
  std::optional<std::pair<Hlc, u32>> described;  // there: when its quota limits changed, and its level
  LeaseTable table;
  std::map<VolumeId, SnapshotWindow> snapshots;
  u64 sequence = 0;
  std::map<InodeId, LockQueue> lock_queues;
  u64 last_lock_ticket = 0;
  std::map<InodeId, std::weak_ptr<SliceLine>> slice_lines;
  std::map<SessionId, runtime::Instant> left_locks;  // sessions that have ended, since when as far as we know
  runtime::Condition changed, lock_turns_changed;
  std::map<InodeId, runtime::Instant> contended;  // directories that get no read leases until then
  std::map<LeaseSweep::Key, LeaseSweep> sweeps;
  ContestedDirectories contested;
  PurgeWatches purge;
  FollowedFiles followed;
  std::multiset<InodeId> changing_entries;  // a directory for each change of an entry that is under way
  GrowthLimit growth;                       // while it is full, nobody gets a lease to buffer changes under
};
using LedPtr = std::shared_ptr<LedShard>;

class LeaseKeeper {
 public:
  LeaseKeeper(ShardService& service, raft::Host& raft, net::MethodTable& methods);

  void start();
  void begin_leading(ShardId shard, Term term);
  void end_leading(ShardId shard);
  void note_keep_alives_pass();  // see ShardService
  void note_granted_over(SessionId session, const std::weak_ptr<net::Channel>& channel);

  // See meta/shared_sessions.h. Only the main reactor has `ask`.
  void share(std::shared_ptr<SessionBoard> board, AskReactor ask);
  const std::shared_ptr<SessionBoard>& board() const { return board_; }
  void want_keep_alives();
  void note_applied(ShardId shard);  // a command, before its reply

  // True for the kinds of requests that serve() answers.
  static bool serves(u16 kind);
  runtime::Task<Result<Buffer>> serve(cluster::ShardRequest request, cluster::LeaseGrants* grants);

  // A client that was enrolled cannot speak for the session of another one that lives. access_denied
  Result<void> check_owner(const net::Subject& from, SessionId session) const;

  // Marks inodes as being changed while an operation is executed.
  class [[nodiscard]] Guard {
   public:
    Guard() = default;
    Guard(LedPtr led, SessionId session, std::vector<InodeId> changes);
    Guard(LedPtr led, SessionId session, const Claims& claims);  // also marks their entries
    Guard(Guard&& other) noexcept = default;
    Guard& operator=(Guard&& other) noexcept;
    ~Guard() { release(); }
    const LedPtr& led() const { return led_; }

   private:
    void release();
    LedPtr led_;
    SessionId session_{};
    std::vector<InodeId> changes_;
    std::vector<InodeId> directories_;  // of the entries
  };
  // Recalls the leases that are in the way and waits until they are gone. Errors: not_leader; unavailable if
  // it takes long (ask again: the recalls go on meanwhile). `commit`: the request, if it is a TimedWrite.
  runtime::Task<Result<Guard>> admit(ShardId shard, SessionId session, Claims claims, Buffer commit = {});
  // Recalls others' leases on those of the files that they do not use. Waits only briefly for the replies.
  runtime::Task<void> recall_idle(LedPtr led, SessionId session, std::vector<InodeId> files, bool keep_read);
  // For questions. A client that got an answer would lay its lost writes over what others have written since.
  Result<void> check_not_fenced(const LedShard& led, SessionId session) const;
  // True if no lease is in the way now.
  bool free_for(const LedShard& led, SessionId session, const Claims& claims) const;
  // Grants leases along with an answer. For the last `writable` inodes these are write leases, if nobody else
  // has one.
  void grant(LedShard& led, SessionId session, const std::vector<InodeId>& inodes, std::size_t writable,
             cluster::LeaseGrants* out);
  // For inodes that the session has made by itself, where no answer goes to it.
  void grant_made(LedShard& led, SessionId session, const std::vector<InodeId>& inodes);
  void note_changes(LedShard& led, SessionId session, const Claims& claims);  // after a request has succeeded
  bool is_held(ShardId shard, InodeId inode) const;                           // by a client, for writing
  std::vector<SessionId> recalled_sessions() const;
  bool may_show(const LedShard& led, SessionId session, InodeId inode) const;
  // Wakes the waiters that can have their lock now, except the one that is `asking` anyway.
  void lock_released(LedShard& led, InodeId inode, const FileLock* asking = nullptr);
  bool has_lock_waiters(ShardId shard, InodeId inode) const;
  // Has holders of `conflicts` release the locks of closed descriptors, and adds them to `asked`, which
  // begins with the requester. Returns true if the conflicts must be looked up again.
  runtime::Task<bool> finish_closes(ShardId shard, InodeId inode, std::vector<FileLock> conflicts,
                                    std::set<SessionId>* asked, runtime::Duration timeout);
  // Recalls the session's write and range leases on these, so that its next changes go to the shard at once.
  void end_buffering(const LedPtr& led, SessionId session, const std::vector<InodeId>& inodes);
  LedPtr led(ShardId shard) const;  // nullptr if this node does not lead it

 private:
  void note_contention(LedShard& led, InodeId inode);
  bool is_contended(const LedShard& led, InodeId inode) const;
  runtime::Task<Result<net::TypedReply<AskSessions::Reply>>> describe_sessions();
  runtime::Task<Result<Buffer>> acquire(cluster::ShardRequest request, cluster::LeaseGrants* grants);
  Result<Buffer> answer_acquire(LedShard& led, SessionId session, const AcquireLockLease& op,
                                cluster::LeaseGrants* grants);
  runtime::Task<Result<Buffer>> acquire_free(cluster::ShardRequest request, cluster::LeaseGrants* grants);
  runtime::Task<Result<Buffer>> reclaim(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> attach(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> detach(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> detach_idle(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> resume(cluster::ShardRequest request);

  // lease_renewal.cpp
  // While it exists, the session's leases in the shard are not renewed: a fence may come at any time.
  class Withheld {
   public:
    Withheld(LeaseKeeper& keeper, LedPtr led, SessionId session);  // `led` may be null
    Withheld(const Withheld&) = delete;
    Withheld& operator=(const Withheld&) = delete;
    ~Withheld();

   private:
    const LedPtr led_;
    const SessionId session_;
  };
  runtime::Task<Result<net::Reply>> keep_alive(net::Request request);
  bool note_heard(KeepAlive& message, const net::Request& request);
  runtime::Task<Result<RoutedKeepAliveReply>> renew_here(SessionId session);
  runtime::Task<Result<RoutedKeepAliveReply>> renew_at(unsigned reactor, SessionId session,
                                                       net::Request request);
  void renew(LedShard& led, SessionId session, RoutedKeepAliveReply& reply);
  bool is_on_board() const { return board_ != nullptr && reactor_ != 0; }  // the shards of this reactor
  void vouch(LedShard& led, SessionId session, Standing standing);
  void withdraw(const LedShard& led, SessionId session);  // at each change of what renew() reads of a session
  void describe(LedShard& led);

  // lease_locks.cpp
  runtime::Task<Result<Buffer>> set_lock(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> wait_for_lock(cluster::ShardRequest request);
  runtime::Task<Result<Guard>> admit_lock(ShardId shard, SessionId session, InodeId inode);
  bool may_have_closes(const LedShard& led, SessionId holder) const;
  runtime::Task<void> ask_to_finish_closes(LedPtr led, SessionId holder, InodeId inode,
                                           runtime::Instant deadline);
  // lease_slices.cpp
  runtime::Task<Result<Buffer>> acquire_slice(ShardId shard, SessionId session, AcquireLockLease op,
                                              cluster::LeaseGrants* grants);
  // The result has no shard if other sessions keep using the file's locks.
  runtime::Task<Result<Guard>> admit_slice(LedPtr led, SessionId session, InodeId inode);
  bool is_alone_with_locks(const LedShard& led, SessionId session, InodeId inode) const;
  std::vector<FileLock> locks_to_delegate(const LedShard& led, SessionId session, InodeId inode) const;
  // lease_lock_turns.cpp
  // `reply` has the holders in the way. Adds the ticket, and a conflict if it is not this waiter's turn.
  void join_lock_queue(LedShard& led, const SetLock& op, QueuedLockReply& reply);
  static Result<Buffer> end_lock_turn(LedShard& led, const SetLock& op, LockTicket ticket,
                                      Result<Buffer> reply);
  runtime::Task<void> stand_back_for_turns(LedPtr led, SetLock op);
  runtime::Task<Result<Buffer>> keep_lock_places(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> list_locks(cluster::ShardRequest request);  // lease_lock_list.cpp

  runtime::Task<Result<Buffer>> name_lock_holder(cluster::ShardRequest request);  // lease_lock_holder.cpp

  runtime::Task<Result<Buffer>> acquire_ranges(cluster::ShardRequest request);
  runtime::Task<Result<bool>> recall_for_range(LedPtr led, SessionId session, InodeId inode,
                                               ByteRange needed);
  static bool is_under_range_lease(const LedShard& led, SessionId session, InodeId inode,
                                   const Buffer& commit);
  void restore_ranges(LedShard& led, SessionId session, const RangeLease& lease);
  void recall_idle_ranges(const LedPtr& led);

  // lease_shared.cpp
  void restore_shared(const LedPtr& led, SessionId session, const SharedLease& lease);
  runtime::Task<void> recall_shared(LedPtr led, InodeId directory, SessionId holder);
  runtime::Task<Result<Buffer>> commit_shown_time(cluster::ShardRequest request);
  static bool conflicts_with_shared(const LedShard& led, SessionId session, const Claims& claims);
  bool awaits_promised_steps(const LedShard& led, const Claims& claims) const;

  void start_recall(const LedPtr& led, InodeId inode, SessionId holder, bool keep_read,
                    bool by_servers = false);
  runtime::Task<void> recall(LedPtr led, InodeId inode, SessionId holder, bool keep_read, bool by_servers);
  void recall_for(const LedPtr& led, SessionId session, InodeId inode, SessionId holder, bool keep_read);
  void start_bulk_recall(const LedPtr& led, SessionId holder, std::vector<InodeId> files, bool keep_read);
  runtime::Task<void> bulk_recall(LedPtr led, SessionId holder, std::vector<InodeId> files, bool keep_read,
                                  std::shared_ptr<net::Channel> channel);
  runtime::Task<void> fence(LedPtr led, SessionId session, std::string_view why);
  void forget_session(LedShard& led, SessionId session);
  void lock_released_all(LedShard& led);
  bool is_held_by_gateway(const LedShard& led, InodeId inode, SessionId except) const;
  runtime::Task<void> free_left_locks(LedPtr led, SessionId session);
  bool is_fenced(ShardId shard, SessionId session) const;
  runtime::Duration awake_for(runtime::Instant since) const;
  struct Heard;
  runtime::Instant last_heard(SessionId session, const Heard& heard) const;
  bool is_silent(const LedShard& led, SessionId session);
  void forget_unheard(runtime::Instant now);
  runtime::Task<void> watch_sessions();
  runtime::Task<void> push(SessionId session, u16 method, Buffer body);

  struct FlushRound;
  runtime::Task<Result<Buffer>> flush_clients(cluster::ShardRequest request);
  runtime::Task<Result<Buffer>> resume_clients(cluster::ShardRequest request);
  std::shared_ptr<FlushRound> flush_round(SnapshotRef ref);
  runtime::Task<void> ask_to_flush(std::shared_ptr<FlushRound> round, SessionId session);
  AttachReply snapshots_under_way(const LedShard& led, SessionId session) const;

  ShardService& service_;
  raft::Host& raft_;
  runtime::Env& env_;
  std::map<ShardId, LedPtr> led_;
  struct Heard {
    runtime::Instant at{};  // by this reactor; see last_heard()
    std::weak_ptr<net::Channel> channel;
    std::weak_ptr<net::Channel> granted_over;  // spares a recall the way through the main reactor
    std::shared_ptr<const net::Subject> from;
    KeepAlive::About about;
    runtime::Duration silent_after = kSessionSilent;
    bool knows_bulk_recall = true;
  };
  std::map<SessionId, Heard> heard_;
  std::shared_ptr<SessionBoard> board_;  // null: one reactor has all shards
  AskReactor ask_;
  unsigned reactor_ = 0;
  u64 nodes_epoch_ = 0;
  LogIndex nodes_read_at_{};  // of shard 0
  LockWaits waits_;
  std::map<VolumeId, std::shared_ptr<FlushRound>> flush_rounds_;
  runtime::Instant awake_since_{};                      // when this process last went on after standing still
  std::optional<runtime::Instant> keep_alives_passed_;  // nothing: they arrive on this reactor
  runtime::Scope scope_;
};

}  // namespace claudefs::meta
