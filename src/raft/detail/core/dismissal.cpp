// How a replica learns for certain that it is no member any more. It may have been away when it was removed,
// or have heard of the change but not that it was committed. When it hears no leader it asks the voters that
// it knows for their votes, and a leader answers with its members, if these are committed. The leader need
// not be one of them any more, so after a while it asks all other nodes too.
//
// A dismissed replica is like one whose snapshot was cut off: it keeps its term and its vote, and its log
// begins where the leader's commit index was, without a state. If it is made a member again, it refuses
// entries until it has a snapshot. So it counts for nothing before it has everything.
#include "base/mutant.h"
#include "base/probe.h"
#include "raft/core.h"
#include "raft/detail/membership.h"
#include "wire/codec.h"

namespace claudefs::raft {

// Returns false if this replica cannot know.
bool Core::dismiss(NodeId stranger) {
  if (role_ != Role::leader || is_changing() || commit_ < term_start_) return false;
  Message message = make(MessageKind::dismiss, stranger);
  message.index = commit_;
  message.log_term = *log_.term_at(commit_);
  message.entries.push_back(
      {commit_, message.log_term, EntryKind::configuration, wire::encode(configuration_)});
  send(std::move(message));
  return true;
}

void Core::on_dismiss(const Message& message) {
  if (role_ == Role::leader || doubts_ || message.entries.size() != 1) return;
  Result<Configuration> members = wire::decode<Configuration>(message.entries.front().data);
  if (!members || !excludes(*members, options_.self)) return;
  // A log that goes on behind it is that of a replica which was made a member again since, and others count
  // on it.
  if (LogEnd{message.log_term, message.index} < log_end() && !CFS_MUTANT(raft_late_dismissal_counts)) return;
  CFS_PROBE(raft_dismissed, "a replica hears that it is no member any more");
  role_ = Role::follower;
  leader_ = message.from;
  applied_ = LogIndex{};
  restart_log({message.index, message.log_term, std::move(*members)});
  needs_snapshot_ = true;
}

bool Core::is_cut_off(Instant now) const {
  constexpr int kElectionsMissed = 10;
  return role_ != Role::leader && !quiescent_ && !is_dismissed() &&
         now - contact_at_ >= kElectionsMissed * options_.election_timeout;
}

void Core::ask_for_dismissal(NodeId node) {
  if (node == options_.self || configuration_.is_voter(node) || CFS_MUTANT(raft_asks_only_old_members))
    return;
  Message message = make(MessageKind::pre_vote, node);
  message.term = Term{hard_.term.value + 1};
  message.index = log_.last();
  message.log_term = log_.last_term();
  promise(std::move(message));
}

bool Core::is_dismissed() const {
  return needs_snapshot_ && log_.last() == log_.start() && excludes(configuration_, options_.self);
}

}  // namespace claudefs::raft
