// All Raft groups of a node. They share one write-ahead log with group commit, and heartbeats are one message
// per pair of nodes. Leaders are spread evenly. The deterministic core without I/O is raft/core.h.
//
// Each group belongs to the reactor of its partition, with its state machine. Call a method that names a
// group on that reactor, and the others on the main reactor unless they say otherwise.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "net/rpc.h"
#include "raft/state_machine.h"
#include "runtime/env.h"
#include "store/log.h"

namespace claudefs::raft {

struct HostOptions {
  NodeId self{};
  std::string log_directory;
  runtime::Duration heartbeat{100'000'000};         // 100 ms
  runtime::Duration election_timeout{500'000'000};  // drawn from [1x, 2x]
  runtime::Duration lease_drift_max{50'000'000};    // a lease ends so long before an election may begin
  u64 log_keep_bytes = 64u << 20;  // kept for followers that lag, before they need a snapshot
  // How large the log may grow while a follower catches up from a snapshot. Empty: it does not grow for that.
  std::function<u64()> catch_up_log_bytes;
  u64 log_file_bytes = 32u << 20;  // the log is dropped in files of this size
  // A group that was not used for so long becomes quiescent; 0: never.
  runtime::Duration quiesce_after{3'000'000'000};
  runtime::Duration balance_every{5'000'000'000};  // leadership goes back to the preferred member; 0: never
  std::size_t cache_bytes = 1u << 20;              // per group: applied entries kept in memory
  std::size_t proposals_max = 4096;           // per group and in flight; one more fails with Errc::overloaded
  std::size_t proposal_bytes_max = 4u << 20;  // a longer command fails with Errc::too_big
  std::size_t peer_queue_bytes = 16u << 20;   // per link: above it the oldest messages are dropped
  std::function<std::vector<NodeId>()> nodes;  // the nodes that may be members of a group: all of the cluster
  u16 groups = 0;                              // in the cluster; their ids are below this
  // Called when a group wants this node as a member but is not hosted here. It must call add_group without
  // initial members.
  std::function<Result<void>(ShardId)> adopt;
  // What else a node with a new log waits for, as the end of "it takes part once ..."; empty: nothing.
  std::function<std::string()> waits_for;
  // True while the state machines' store needs a pause in writes. Empty: never.
  std::function<bool()> is_store_stalled;
  unsigned reactors = 1;  // over which the partitions are spread, including the main one
};

// What the groups of one reactor use, and only there. The functions are as in HostOptions, which has those of
// the main reactor. All must outlive the host.
struct ReactorParts {
  runtime::Env& env;
  net::Client& client;
  net::MethodTable& methods;
  std::function<std::string(NodeId)> address_of;
  std::function<std::vector<NodeId>()> nodes;
  std::function<Result<void>(ShardId)> adopt;
  std::function<bool()> is_store_stalled;
};

struct GroupStatus {
  ShardId group{};
  bool leader = false;
  bool quiescent = false;  // see docs/raft.md
  std::optional<NodeId> leader_hint;
  Term term{};
  LogIndex commit{};
  LogIndex applied{};
  LogIndex last{};
  std::vector<NodeId> members;
  std::vector<NodeId> voters, learners;
  bool changing = false;  // a change of members is not committed yet
  bool stopped = false;   // this replica met a command that its release does not know, and does nothing more
  std::vector<NodeId> lagging;  // leader only: members that are behind
};

class Host {
 public:
  // Recovers the log. `address_of` returns a node's RPC address. Registers the host's methods in `methods`.
  static runtime::Task<Result<std::unique_ptr<Host>>> open(runtime::Env& env, net::Client& client,
                                                           net::MethodTable& methods, HostOptions options,
                                                           std::function<std::string(NodeId)> address_of);
  virtual ~Host() = default;
  // Adds a group that this node is a member of. `initial_members` counts only if the log knows no
  // configuration yet. Without initial members the group waits until change_members at its leader adds this
  // node. `machine` must outlive the host. Call this for all groups, also those in the log, then call
  // start(). Groups that the node joins may come later.
  virtual Result<void> add_group(ShardId group, std::vector<NodeId> initial_members,
                                 StateMachine& machine) = 0;
  virtual void start() = 0;  // on all reactors, before whatever the caller posts to them next

  // Replicates and applies a command, and returns the state machine's reply. Errors: not_leader (surely not
  // applied), unavailable / timed_out / connection_lost (leadership was lost: the command may have been
  // applied), overloaded.
  virtual runtime::Task<Result<Buffer>> propose(ShardId group, Buffer command) = 0;
  // After this, the applied state of this replica includes everything that was acknowledged before the call.
  // Uses the leader lease if it holds, else ReadIndex. Errors: not_leader, unavailable.
  virtual runtime::Task<Result<void>> read_barrier(ShardId group) = 0;
  // True while the leader lease holds right now. Check again after a read that has suspended.
  virtual bool holds_lease(ShardId group) const = 0;
  virtual GroupStatus status(ShardId group) const = 0;
  // status().leader, without the rest.
  virtual bool leads(ShardId group) const { return status(group).leader; }
  virtual std::vector<ShardId> groups() const = 0;                   // of the whole node; any reactor may ask
  virtual std::vector<ShardId> groups_in_log() const { return {}; }  // at open(); any reactor may ask
  // True if this node has all that it promised in its groups, so that others may count on it (docs/raft.md).
  virtual bool is_whole() const { return true; }
  virtual u64 log_bytes() const = 0;  // on disk
  // The disk of the log or of a state machine failed: this node leaves its groups until it is restarted.
  // Any reactor may call this and the next two.
  virtual void disk_failed(const Error&) {}
  // The error after which this node left its groups.
  virtual std::optional<Error> failure() const { return std::nullopt; }
  virtual runtime::Duration store_stalled_for() const { return {}; }  // see HostOptions::is_store_stalled
  // The log's files, and a full check of one of them. Errors: corrupt (the file is removed within seconds,
  // when the state machines have its content durable), not_found (the file is gone), io_error.
  virtual std::vector<store::LogFileInfo> log_files() const { return {}; }
  virtual runtime::Task<Result<void>> verify_log(u32 /*file*/) { co_return Result<void>(); }
  virtual runtime::Task<Result<void>> transfer_leadership(ShardId group, NodeId to) = 0;
  // Call this at the leader: makes `voters` and `learners` the group's members, and returns when they are.
  // New voters join as learners first. When they have caught up, the group goes through joint consensus. If
  // that takes longer than `patience`, they stay learners (timed_out). After any error but invalid_argument
  // call it again: what was done stays done. Errors: invalid_argument, not_leader, busy (another change is
  // under way), unavailable (leadership was lost), timed_out. A leader that is no longer a voter hands over.
  virtual runtime::Task<Result<void>> change_members(ShardId, std::vector<NodeId> voters,
                                                     std::vector<NodeId> learners,
                                                     runtime::Duration patience) {
    (void)voters, (void)learners, (void)patience;
    co_return fail(Errc::unsupported, "the members of this group are fixed");
  }
  // Stops the groups on all reactors, which must still run. Then the host may be destroyed on any thread.
  virtual runtime::Task<void> stop() = 0;
  // The nodes, perhaps this one, of which a reactor is blocked now, and for how long; and the total of this
  // node's reactors. Any reactor may ask.
  virtual std::map<NodeId, runtime::Duration> blocked_peers() const { return {}; }
  virtual runtime::Duration total_blocked() const { return {}; }
  // Call it on each reactor besides the main one that runs partitions, before add_group() there. All must be
  // attached and have their groups before the node answers calls, and before start().
  virtual void attach(ReactorParts /*parts*/) {}
};

}  // namespace claudefs::raft
