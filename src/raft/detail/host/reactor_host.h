// The groups of one reactor, with its own ticks, turns and connections. Each concern has its own file beside
// this one.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "raft/detail/host/group.h"
#include "raft/detail/host/node_state.h"
#include "raft/detail/host/pace.h"
#include "raft/detail/host/peer_link.h"
#include "raft/detail/host/raft_log.h"
#include "raft/detail/host/wire_messages.h"
#include "raft/host.h"
#include "runtime/owner.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::raft {

class NodeHost;

class ReactorHost {
 public:
  using Recovery = std::map<ShardId, RaftLog::Found>;  // what the log had of this reactor's groups
  ReactorHost(NodeHost& node, unsigned index, ReactorParts parts, Recovery recovered, bool takes_part);
  ~ReactorHost();
  void check_owner() const { owner_.check(); }
  bool is_running() const { return !stopping_ && !failed_; }

  // See Host.
  Result<void> add_group(ShardId group, std::vector<NodeId> initial_members, StateMachine& machine);
  void start();
  runtime::Task<Result<Buffer>> propose(ShardId group, Buffer command);
  runtime::Task<Result<void>> read_barrier(ShardId group);
  bool holds_lease(ShardId group) const;
  GroupStatus status(ShardId group) const;
  bool leads(ShardId group) const;
  std::shared_ptr<const LeaderSign> sign_of(ShardId group) const { return groups_.at(group)->sign; }
  runtime::Task<Result<void>> transfer_leadership(ShardId group, NodeId to);
  runtime::Task<Result<void>> change_members(ShardId group, std::vector<NodeId> voters,
                                             std::vector<NodeId> learners, runtime::Duration patience);
  runtime::Task<Result<void>> stop();

  // Messages to the host of a reactor. They keep their order, and are dropped after it has stopped. tell()
  // and ask() call this reactor's own host directly.
  using Notice = std::function<void(ReactorHost&)>;
  template <class T>
  using Question = std::function<runtime::Task<Result<T>>(ReactorHost&)>;
  static void post(std::shared_ptr<NodeState> state, unsigned index, Notice notice);
  void tell(unsigned index, Notice notice);
  void tell_all(const Notice& notice);
  template <class T>
  runtime::Task<Result<T>> ask(unsigned index, Question<T> question) {
    runtime::Task<Result<T>> task = visit<T>(state_, index, std::move(question));
    if (index == index_) return task;
    return state_->slots[index].reactor->run(env_.executor(), std::move(task));
  }

  // For NodeHost.
  void leave_all(const Error& error);
  // `may_grow`: the log may keep more for followers that catch up.
  void compact_groups(const std::map<ShardId, LogIndex>& limits, bool may_grow);

  // For Rejoin.
  struct Replica {
    Stand durable;
    Configuration configuration;
    LogEnd end;
    bool doubts = false;
    bool remembers = false;
  };
  using Survey = std::map<ShardId, Replica>;
  // What `forgetful` acknowledged counts no more.
  runtime::Task<Result<Survey>> survey(std::optional<NodeId> forgetful);
  runtime::Task<Result<bool>> adopt(ShardId group);
  runtime::Task<Result<void>> rejoin(std::map<ShardId, Stand> others);
  void take_part() { takes_part_ = true; }

 private:
  using Group = HostedGroup;
  struct ToWrite {
    Group* group;
    Persist batch;
    std::vector<runtime::SpanLink> traced;
  };

  using Links = std::map<std::optional<net::Partition>, std::unique_ptr<PeerLink>>;  // none: the main reactor

  template <class T>
  static runtime::Task<Result<T>> visit(std::shared_ptr<NodeState> state, unsigned index,
                                        Question<T> question) {
    ReactorHost* const host = state->slots[index].host;
    if (host == nullptr || host->stopping_)
      co_return fail(Errc::unavailable, "raft has stopped on this node");
    host->check_owner();
    ++host->visitors_;
    Result<T> answer = co_await question(*host).result();
    --host->visitors_;
    co_return std::move(answer);
  }
  void serve();

  // turn.cpp: does what the cores ask for, once per turn of the event loop
  void mark(Group& group);
  runtime::Task<void> run_turns();
  runtime::Task<void> run_ticks();
  runtime::Instant next_tick(runtime::Instant now) const;
  void tick();
  bool all_silent() const;
  void drain(Group& group);
  void write_sign(Group& group);
  Group* find(ShardId group) const;
  Error not_leader(const Group& group) const;

  // peers.cpp
  void meet(NodeId node);
  PeerLink& link(NodeId node, std::optional<net::Partition> to);
  void route(Group& from, std::vector<Message> messages);
  void flush_peers();
  runtime::Task<Result<net::TypedReply<net::Empty>>> on_messages(RaftMessages batch, NodeId from);
  void deliver(Message message, runtime::Instant now);
  bool watches_each_other(NodeId node) const;
  void heard(NodeId node, u64 boot, std::optional<u32> pace);
  void wake_groups(const PeerWatch::Lost& lost);
  runtime::Task<Result<net::TypedReply<net::Empty>>> on_watchdog(WatchdogHeartbeat heartbeat, NodeId from);
  void member_blocked(NodeId node);
  void watch_peers(runtime::Instant now);
  void watch_siblings(runtime::Instant now);
  void outlast_block(runtime::Instant now);

  // persist.cpp
  void want_write(Group& group);
  runtime::Task<void> run_persist();
  std::vector<ToWrite> take_writes();
  // Entries from `from` up to `to`: at least one, and about `bytes_max` bytes.
  runtime::Task<Result<std::vector<Entry>>> read_entries(ShardId group, LogIndex from, LogIndex to,
                                                         std::size_t bytes_max);
  LogIndex spare_for_catch_up(Group& group, LogIndex upto, bool may_grow);

  // apply.cpp
  void apply_if_needed(Group& group);
  runtime::Task<void> apply(Group* group);
  std::vector<Committed> known_entries(Group& group, std::vector<Entry> entries);
  void apply_batch(Group& group, const std::vector<Committed>& batch);
  void stop_replica(Group& group, const UnknownEntry& at);
  void leadership_changed(Group& group, const Leadership& now);
  void announce_if_ready(Group& group);
  void reads_ready(Group& group, const std::vector<Ready::Read>& reads);
  void wake_applied(Group& group);
  void fail_waiters(Group& group, const Error& error);
  void answer(Group& group, std::map<LogIndex, Group::Proposal>::iterator proposal, Result<Buffer> reply);
  runtime::Task<void> fetch(Group* group, Ready::Fetch what);

  // snapshots.cpp
  runtime::Task<void> stream_snapshot(Group* group, NodeId peer);
  runtime::Task<Result<LogIndex>> send_snapshot(Group* group, NodeId peer);
  runtime::Task<Result<net::TypedReply<SnapshotReply>>> on_snapshot(SnapshotPiece piece, NodeId from,
                                                                    Buffer content);
  runtime::Task<Result<bool>> send_piece(Group* group, NodeId peer, SnapshotPiece piece, Buffer content);
  runtime::Task<Result<SnapshotReply>> install_piece(Group* group, SnapshotPiece piece, Buffer content);
  Result<void> begin_install(Group& group, const SnapshotPiece& piece);

  // rejoin.cpp
  void doubt_if_it_does(Group& group);

  // requests.cpp
  Result<void> admit(const Group& group, std::size_t bytes) const;
  // membership.cpp
  void follow_members(Group& group);
  void leave_groups();
  HostedGroup* find_or_adopt(ShardId id);
  runtime::Task<Result<void>> until_changed(Group* group, Term term, runtime::Instant deadline);
  runtime::Task<Result<void>> until_quorum_answers(Group* group, Term term, Configuration next);
  runtime::Task<Result<void>> until_caught_up(Group* group, Term term, std::vector<NodeId> nodes,
                                              runtime::Instant deadline);

  // balance.cpp
  void balance();
  void leave_if_slow();
  bool must_pause_writes();
  bool hand_over(Group& group, NodeId to, const char* why);  // false: it cannot take over now
  std::map<NodeId, u32> paces() const;
  int max_transfers() const;

  NodeHost& node_;
  const unsigned index_;  // of the reactor
  const ReactorParts parts_;
  runtime::Env& env_;
  const runtime::Owner owner_;
  const HostOptions& options_;
  const std::shared_ptr<NodeState> state_;
  NodeState::Slot& slot_;
  Recovery recovered_;  // until the group is added

  std::map<ShardId, std::unique_ptr<Group>> groups_;
  PeerLink::Sender sender_;
  std::map<NodeId, Links> peers_;
  std::size_t proposed_bytes_ = 0;  // of all groups here
  std::vector<Group*> dirty_;
  std::vector<Group*> to_write_;
  runtime::Condition work_;
  runtime::Condition write_work_;
  bool takes_part_ = false;        // false: this node may have forgotten what others count on, see rejoin.h
  std::set<ShardId> not_adopted_;  // and the log has said so
  bool stopping_ = false;
  bool failed_ = false;              // the disk is dead, and this node takes no part any more
  bool sibling_is_blocked_ = false;  // another reactor of this node
  bool is_muted_ = false;            // for that reason: it neither sends nor receives
  std::size_t visitors_ = 0;         // questions that are being answered
  u64 next_read_ = 1;
  bool prepare_hangs_ = false;  // in some group
  Pace pace_;                   // of this reactor
  u32 looked_slow_ = 0;         // how many times in succession it was much slower than other nodes
  runtime::Instant next_beat_{};
  runtime::Instant next_balance_{};
  runtime::Instant next_upkeep_{};
  runtime::Scope scope_;  // last, because its tasks use everything above
};

}  // namespace claudefs::raft
