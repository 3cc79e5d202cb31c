// Heartbeats carry the time at which the leader sent them. Replies echo it; leases, ReadIndex and
// check-quorum count from it. The host sends the heartbeats of all groups together (the thesis has one group;
// docs/raft.md).
#include "base/mutant.h"
#include "base/probe.h"
#include "raft/core.h"

namespace claudefs::raft {

// Follows the clock but always grows: a message with a later stamp was surely sent later.
u64 Core::next_stamp(Instant now) {
  stamp_ = std::max(stamp_ + 1, static_cast<u64>(now.ns));
  return stamp_;
}

// The latest time at which a quorum still followed this leader. A group of one is always its own quorum.
u64 Core::quorum_stamp() const {
  return configuration_.quorum_value([&](NodeId node) -> u64 {
    if (node == options_.self) return UINT64_MAX;
    auto it = peers_.find(node);
    return it == peers_.end() ? 0 : it->second.stamp;
  });
}

bool Core::is_active(NodeId node, Instant now) const {
  auto it = peers_.find(node);
  if (it == peers_.end()) return false;
  if (quiescent_) return true;  // else the host would have woken this group
  return it->second.stamp + static_cast<u64>(options_.election_timeout.count()) > static_cast<u64>(now.ns);
}

void Core::broadcast_heartbeat(Instant now) {
  wants_heartbeat_ = false;
  // Heartbeats are due at multiples of the interval, so that those of all groups leave together.
  const i64 interval = std::max<i64>(1, options_.heartbeat.count());
  heartbeat_due_ = Instant{(now.ns / interval + 1) * interval};
  const u64 stamp = next_stamp(now);
  for_each_peer([&](NodeId node, Progress& progress) {
    Message message = make(MessageKind::heartbeat, node);
    message.stamp = stamp;
    message.commit = std::min(commit_, progress.acknowledged_most);
    remind(message, progress);
    send(std::move(message));
  });
  if (asks_for_silence_) ask_for_silence(stamp);
}

// Tells a follower the newest committed entry that it once acknowledged.
void Core::remind(Message& message, const Progress& progress) const {
  const LogIndex index = std::min(commit_, progress.acknowledged_most);
  const auto term = log_.term_at(index);
  if (!term || index.value == 0) return;
  message.hint_index = index;
  message.hint_term = *term;
}

// A follower that does not have this entry, and is not being filled again, has lost entries.
void Core::check_reminder(const Message& message) {
  if (message.hint_index.value == 0 || message.hint_index < log_.start()) return;
  if (log_.matches(message.hint_index, message.hint_term)) {
    commit_ = std::max(commit_, message.hint_index);
  } else if (log_end() >= floor_ && !needs_snapshot_ && !CFS_MUTANT(raft_rolled_back_unnoticed)) {
    CFS_PROBE(raft_rolled_back_noticed, "a follower learns that it lost what it had acknowledged");
    doubts_ = true;
  }
}

void Core::heard_from_leader(NodeId leader, Instant now) {
  role_ = Role::follower;
  leader_ = leader;
  votes_.clear();
  contact_at_ = now;
  reset_election_timer(now);
}

void Core::on_heartbeat(const Message& message, Instant now) {
  if (role_ == Role::leader) return;
  heard_from_leader(message.from, now);
  check_reminder(message);
  Message reply = make(MessageKind::heartbeat_reply, message.from);
  reply.stamp = message.stamp;
  reply.index = log_.persisted();
  reply.wants_snapshot = needs_snapshot_;
  // The reply promises the term but nothing about the log, so a slow disk does not cost the leader its lease.
  const bool term_is_durable = hard_durable_.term == hard_.term;
  term_is_durable ? send(std::move(reply)) : promise(std::move(reply));
}

void Core::on_heartbeat_reply(const Message& message, Instant now) {
  auto it = peers_.find(message.from);
  if (role_ != Role::leader || it == peers_.end()) return;
  Progress& progress = it->second;
  progress.stamp = std::max(progress.stamp, message.stamp);
  if (message.wants_snapshot) needs_snapshot_at(message.from, progress, now);
  confirm_reads();
  // Appends get lost when a queue overflows or a connection breaks. But the line or the follower's disk may
  // just be slow, and to send the entries again would make that worse. So ask with an append without entries:
  // the follower acknowledges all before it, or says what it lacks.
  const bool stalled = progress.state == Progress::State::replicate && !progress.in_flight.empty() &&
                       now - progress.moved_at > 4 * options_.heartbeat;
  if (!stalled && !(progress.state == Progress::State::probe && progress.paused)) return;
  if (stalled)
    CFS_PROBE(raft_appends_stalled, "appends are not answered, so the leader asks what has arrived");
  progress.moved_at = now;
  if (log_.term_at(LogIndex{progress.next.value - 1}))
    emit_append(message.from, progress, {}, now);
  else
    needs_snapshot_at(message.from, progress, now);
}

}  // namespace claudefs::raft
