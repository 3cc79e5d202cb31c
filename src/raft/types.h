// What Raft replicates and sends: entries, hard state, configurations, messages. Plain data with wire fields.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"

namespace claudefs::raft {

// Stored: never renumber.
enum class EntryKind : u8 { noop = 0, command = 1, configuration = 2 };

struct Entry {
  LogIndex index{};
  Term term{};
  EntryKind kind = EntryKind::noop;
  Buffer data;
  static auto fields(auto& self) { return field_list(self.index, self.term, self.kind, self.data); }
  std::size_t bytes() const { return data.size() + 32; }
};

// Must be durable before any message of its term leaves the node (Raft paper, figure 2).
struct HardState {
  Term term{};
  NodeId vote{};  // 0: none
  bool operator==(const HardState&) const = default;
  static auto fields(auto& self) { return field_list(self.term, self.vote); }
};

// The members of a group. While `outgoing` is not empty, the group is in joint consensus (paper, section 6):
// every decision then needs a majority of the voters and a majority of the outgoing voters.
struct Configuration {
  std::vector<NodeId> voters;    // sorted
  std::vector<NodeId> outgoing;  // sorted; empty outside joint consensus
  std::vector<NodeId> learners;  // sorted; they get entries, but do not count for a majority
  bool operator==(const Configuration&) const = default;
  static auto fields(auto& self) { return field_list(self.voters, self.outgoing, self.learners); }

  static Configuration of(std::vector<NodeId> members);
  bool is_voter(NodeId node) const;
  bool is_member(NodeId node) const;     // as a voter or a learner
  std::vector<NodeId> everyone() const;  // sorted, each once
  // True if a quorum satisfies `agrees`. False if there are no voters.
  bool quorum(const std::function<bool(NodeId)>& agrees) const;
  // The largest value that a quorum has reached; 0 if there are no voters.
  u64 quorum_value(const std::function<u64(NodeId)>& value_of) const;
};

// The newest entry of a replica. The order is the one by which elections compare logs (paper, section 5.4.1).
struct LogEnd {
  Term term{};
  LogIndex index{};
  auto operator<=>(const LogEnd&) const = default;
  static auto fields(auto& self) { return field_list(self.term, self.index); }
};

// How far a replica has come.
struct Stand {
  Term term{};
  LogEnd end;
  Configuration configuration;  // as of `end`
  bool operator==(const Stand&) const = default;
};
// Takes what all replicas but one said. Returns the highest term, and the longest log of a voter: that log
// has all that is committed, and says who the members are.
Stand newest_of(const std::map<NodeId, Stand>& told);

// Where a log begins. Entries up to `index` are only in the state machine.
struct LogStart {
  LogIndex index{};
  Term term{};
  Configuration configuration;
  static auto fields(auto& self) { return field_list(self.index, self.term, self.configuration); }
};

// Travels between nodes of any mix of versions: never renumber.
enum class MessageKind : u8 {
  pre_vote = 1,
  pre_vote_reply = 2,
  vote = 3,
  vote_reply = 4,
  append = 5,
  append_reply = 6,
  heartbeat = 7,
  heartbeat_reply = 8,
  timeout_now = 9,
  quiet = 10,        // there is nothing to do: become quiescent if your log ends at `index` and `log_term`
  quiet_reply = 11,  // the follower is quiescent
  // To a replica that is no member and asks for a vote: all up to `index` and `log_term` is committed, and
  // `entries` has one entry, which names the members.
  dismiss = 12,
};

struct Message {
  MessageKind kind{};
  ShardId group{};
  NodeId from{};
  NodeId to{};
  Term term{};  // pre_vote and a granted pre_vote_reply: the term that the candidate would have
  // append: the entry before `entries`. vote, pre_vote: the candidate's last entry. append_reply: the last
  // entry that matches, or the one that was refused.
  LogIndex index{};
  Term log_term{};
  LogIndex commit{};
  // The leader's clock (ns) when it sent the message. Replies echo it; leases and ReadIndex count from it.
  // vote: tells the starts of the candidate apart, and is echoed too.
  u64 stamp = 0;
  bool reject = false;
  bool force = false;  // vote: because of a leadership transfer, so leases do not protect the old leader
  // In replies: this replica's log begins after an entry that its state machine does not have.
  bool wants_snapshot = false;
  // append_reply that rejects: the last entry here whose term is not above log_term (fast back-up). append,
  // heartbeat: the newest committed entry that the follower once acknowledged; 0: none.
  LogIndex hint_index{};
  Term hint_term{};
  std::vector<Entry> entries;
  static auto fields(auto& self) {
    return field_list(self.kind, self.group, self.from, self.to, self.term, self.index, self.log_term,
                      self.commit, self.stamp, self.reject, self.force, self.wants_snapshot, self.hint_index,
                      self.hint_term, self.entries);
  }
  std::size_t bytes() const {
    std::size_t sum = 64;
    for (const Entry& entry : entries) sum += entry.bytes();
    return sum;
  }
};

}  // namespace claudefs::raft
