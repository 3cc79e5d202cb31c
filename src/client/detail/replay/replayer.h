// Applies the pending changes of an expired session under the next one: docs/architecture/replay.md.
#pragma once

#include <functional>

#include "client/detail/replay/recovery_directory.h"
#include "client/detail/replay/replay_log.h"

namespace claudefs::client {

class Replayer {
 public:
  struct Events {
    std::function<void(InodeId inode, const Error& error)> conflict;
    std::function<void(InodeId file)> locks_lost;
    std::function<void(InodeId file)> pages_stale;
    std::function<Task<void>(SessionId session, std::vector<ShardId> shards)> end_session;
  };
  Replayer(Common common, ClusterSession& session, const Names& names, Events events)
      : common_(common), session_(session), names_(names), events_(std::move(events)) {}

  struct Resolved {
    std::set<InDoubt> applied;
    std::size_t replayed = 0;  // so many changes from the front of the log were applied
  };
  struct Expired {
    SessionId session{};
    std::vector<ShardId> shards;  // that it was attached to
    Pending pending;
    std::vector<InodeId> locked;               // files on which it may hold locks
    std::vector<InodeId> unlinked;             // open files without a name
    std::vector<InodeId> mapped;               // files of which the kernel may have dirty pages
    std::map<InodeId, NameInDirectory> names;  // of open files
    std::set<InodeId> removed;                 // files that this client has closed and unlinked
    Recorder::Records records;                 // of `pending`
    // Set instead of `session` for what a dead process has left. That session may still live.
    std::function<Task<Result<Resolved>>(Pending*)> resolve;
  };
  struct Inherited {
    Expired left;
    SavedReplay replay;  // these three: if the dead process was replaying
    std::map<InodeId, SavedReplayFile> files;
    std::deque<PendingChange> changes;
  };
  // Other requests wait until the replay is over. If one is under way, it goes on under the new session.
  void start(Expired expired);
  void start(Inherited inherited);
  // Returns when no change of a dead process concerns the inode any more. Its buffer goes before others.
  Task<void> hurry(InodeId inode);
  bool is_running() const { return run_ != nullptr; }
  void record();  // before a commit
  u64 pending_changes() const { return run_ ? run_->changes : 0; }
  u64 pending_bytes() const { return run_ ? run_->bytes : 0; }

 private:
  struct Run {
    ReplayPaths paths;
    ReplayLog log;
    std::deque<Expired> expired;
    std::size_t resumed = 0;                    // so many of `expired`
    std::size_t recorded = 0;                   // likewise
    std::set<ShardId> shards;                   // that it needs; it waits for no other
    std::map<u32, RecoveryDirectory> recovery;  // by uid
    std::set<InodeId> lost_locks, recalled;
    std::string lost_change;  // could not be kept; later conflicts must not hide it
    bool is_inherited = false;
    bool has_log = false;  // the first of `expired` is resumed
    u64 keeping = 0;       // the record of the conflict that is being kept for recovery
    u64 changes = 0, bytes = 0, replayed = 0, conflicts = 0;
  };
  void add(Expired expired);
  void record_sessions();
  bool has_leases() const;
  bool goes_alone(const PendingChange& change) const;
  std::vector<std::vector<ReplayLog::Precondition>> preconditions(std::size_t count) const;
  Task<void> run();
  Task<Result<void>> replay_all();
  Task<Result<void>> resume(Expired* expired);
  Task<void> check_pages();
  Task<Result<void>> send_batch(std::size_t* count);  // lowers it if not all fit
  Task<Result<void>> send_request();
  Task<bool> is_front_purged();
  Task<Result<void>> keep_conflict(Error why);
  Task<void> lose_locks(InodeId file);

  Common common_;
  ClusterSession& session_;
  const Names& names_;
  Events events_;
  std::unique_ptr<Run> run_;
  runtime::Condition advanced_{common_.env.executor()};
};

}  // namespace claudefs::client
