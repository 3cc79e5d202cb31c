// Messages to and from the reactors of other nodes, and the signs of life of both.
#include "base/mutant.h"
#include "net/client_reactors.h"
#include "raft/detail/host/node_host.h"

namespace claudefs::raft {
namespace {
// Until then, the node's other partitions go on. But the log cannot be truncated meanwhile.
constexpr Duration kMaxPartitionBlock = std::chrono::seconds(60);

bool is_about_quiescence(const Message& message) {
  return message.kind == MessageKind::quiet || message.kind == MessageKind::quiet_reply;
}
}  // namespace

// From now on the peer gets this node's heartbeats.
void ReactorHost::meet(NodeId node) {
  if (!peers_.try_emplace(node).second) return;
  if (index_ != 0) return tell(0, [node](ReactorHost& main) { main.meet(node); });
  link(node, std::nullopt);
  node_.watchdog().add_peer([this, node] { return parts_.address_of(node); });
}

PeerLink& ReactorHost::link(NodeId node, std::optional<net::Partition> to) {
  std::unique_ptr<PeerLink>& made = peers_[node][to];
  if (!made) {
    const PeerLink::Options options{.queue_bytes = options_.peer_queue_bytes,
                                    .timeout = 2 * options_.election_timeout,
                                    .is_heartbeat = index_ == 0 && !to};
    made = std::make_unique<PeerLink>(scope_, to ? net::to_partition(parts_.client, *to) : parts_.client,
                                      sender_, options);
  }
  return *made;
}

// All partitions of one reactor of the peer share the link of the first.
void ReactorHost::route(Group& from, std::vector<Message> messages) {
  write_sign(from);
  if (is_muted_) return;
  for (Message& message : messages) {
    const NodeId node = message.to;
    meet(node);
    const std::string address = parts_.address_of(node);
    const unsigned reactors = net::reactors_at(parts_.client, address);
    const unsigned reactor = net::reactor_of(net::partition_of(message.group), reactors);
    net::Partition first;
    while (net::reactor_of(first, reactors) != reactor) ++first.value;
    PeerLink& out = link(node, reactor == 0 ? std::nullopt : std::optional(first));
    out.set_address(address);
    out.queue(std::move(message));
  }
}

void ReactorHost::flush_peers() {
  for (auto& [node, links] : peers_)
    for (auto& [to, link] : links) link->flush();
}

// Hands the messages of other reactors' groups to those. They come from an older release, or from a peer
// that does not know yet how many reactors this node has.
runtime::Task<Result<net::TypedReply<net::Empty>>> ReactorHost::on_messages(RaftMessages batch, NodeId from) {
  const Instant now = env_.now();
  if (from.value != 0) {
    if (batch.boot != 0) heard(from, batch.boot, batch.pace);
    std::erase_if(batch.messages, [&](const Message& message) { return message.from != from; });
  }
  std::map<unsigned, std::vector<Message>> foreign;
  for (Message& message : batch.messages) {
    if (const unsigned owner = state_->reactor_of(message.group); owner == index_)
      deliver(std::move(message), now);
    else if (!state_->is_stuck(owner, now))
      foreign[owner].push_back(std::move(message));
  }
  for (auto& [owner, messages] : foreign)
    tell(owner, [messages = std::move(messages)](ReactorHost& host) mutable {
      const Instant arrived = host.env_.now();
      for (Message& message : messages) host.deliver(std::move(message), arrived);
    });
  co_return net::TypedReply<net::Empty>{};
}

void ReactorHost::deliver(Message message, Instant now) {
  if (!takes_part_ || failed_ || stopping_ || is_muted_) return;
  const bool of_leader = message.kind == MessageKind::append || message.kind == MessageKind::heartbeat;
  Group* group = of_leader ? find_or_adopt(message.group) : find(message.group);
  if (group == nullptr || group->stopped) return;
  if (is_about_quiescence(message) && !watches_each_other(message.from)) return;
  // Small entries share a block of memory with their neighbours in the connection. Copy them, because a
  // cached entry would keep the whole block.
  for (Entry& entry : message.entries)
    if (entry.data.size() < 16_KiB) entry.data = Buffer::copy_of(entry.data.span());
  if (group->core.is_quiescent()) {
    const std::lock_guard locked(state_->lock);
    group->core.leader_node_heard(state_->watch.heard_at(group->core.leader_hint()));
  }
  group->core.step(std::move(message), now);
  mark(*group);
}

// A node is reported lost only once. A group that became quiescent afterwards would miss its crash.
bool ReactorHost::watches_each_other(NodeId node) const {
  if (CFS_MUTANT(raft_host_quiesces_unwatched)) return true;
  const std::lock_guard locked(state_->lock);
  return !sibling_is_blocked_ && state_->watch.is_there(node);
}

void ReactorHost::heard(NodeId node, u64 boot, std::optional<u32> pace) {
  const Instant now = env_.now();
  std::unique_lock locked(state_->lock);
  const std::optional<PeerWatch::Lost> lost = state_->watch.heard(node, boot, now);
  if (pace) state_->paces[node] = *pace;
  locked.unlock();
  if (lost) wake_groups(*lost);
}

void ReactorHost::wake_groups(const PeerWatch::Lost& lost) {
  tell_all([lost](ReactorHost& host) {
    const Instant now = host.env_.now();
    for (auto& [id, group] : host.groups_)
      if (wake_for(group->core, lost, host.options_.self, now)) host.mark(*group);
  });
}

runtime::Task<Result<net::TypedReply<net::Empty>>> ReactorHost::on_watchdog(WatchdogHeartbeat heartbeat,
                                                                            NodeId from) {
  const std::chrono::milliseconds blocked_for(std::min<u64>(heartbeat.blocked_ms, UINT32_MAX));
  std::unique_lock locked(state_->lock);
  const bool defers = heartbeat.blocked_ms != 0 && state_->blocked.heard(from, blocked_for, env_.now());
  locked.unlock();
  if (defers) {
    heard(from, heartbeat.boot, std::nullopt);
    tell_all([from](ReactorHost& host) { host.member_blocked(from); });
  }
  co_return net::TypedReply<net::Empty>{};
}

void ReactorHost::member_blocked(NodeId node) {
  const Instant now = env_.now();
  for (auto& [id, group] : groups_) group->core.member_blocked(node, now);
}

// On the main reactor: watches the other nodes for all quiescent groups, and sends the node's heartbeat.
void ReactorHost::watch_peers(Instant now) {
  std::unique_lock locked(state_->lock);
  const std::vector<PeerWatch::Lost> all_lost = state_->watch.lost(now);
  locked.unlock();
  for (const PeerWatch::Lost& lost : all_lost) wake_groups(lost);
  if (now < next_beat_ || sender_.boot == 0) return;
  const i64 interval = std::max<i64>(1, options_.heartbeat.count());
  next_beat_ = Instant{(now.ns / interval + 1) * interval};
  for (auto& [node, links] : peers_) {
    PeerLink& main = *links.at(std::nullopt);
    main.set_address(parts_.address_of(node));
    main.beat();
  }
  work_.notify_one();
}

// Reports this reactor's tick to the others, and looks at theirs.
void ReactorHost::watch_siblings(Instant now) {
  const Duration since_tick = now - slot_.last_tick.exchange(now);
  if (slot_.was_blocked.exchange(false)) {
    slot_.total_blocked = slot_.total_blocked.load() + since_tick;
    member_blocked(options_.self);
  }
  slot_.store_stalled_for = pace_.stalled_for(now);
  slot_.pace = pace_.microseconds(now);
  sender_.pace = 0;
  for (const NodeState::Slot& slot : state_->slots) sender_.pace = std::max(sender_.pace, slot.pace.load());

  const Duration threshold = state_->block_threshold(), longest = now - state_->oldest_tick(now);
  // After a pause of the whole process, the others need a moment too.
  if (longest >= threshold && since_tick >= threshold) return;
  sibling_is_blocked_ = longest >= threshold;
  slot_.sibling_blocked_for = sibling_is_blocked_ ? longest : Duration{};
  sender_.boot = sibling_is_blocked_ && !CFS_MUTANT(raft_host_hides_blocked_partition) ? 0 : state_->boot;
  // Without the log, a leader that still sent heartbeats would keep its group from making progress.
  is_muted_ =
      (state_->is_stuck(0, now) && !CFS_MUTANT(raft_host_leads_without_log)) || longest >= kMaxPartitionBlock;
  if (sibling_is_blocked_) outlast_block(now);
}

void ReactorHost::outlast_block(Instant now) {
  // The main reactor receives the heartbeats of the peers' watchdogs, and without it no vote can be stored.
  const bool defers = !is_muted_ && now - state_->slots.front().last_tick.load() >= state_->block_threshold();
  for (auto& [id, group] : groups_) {
    Core& core = group->core;
    if (defers && core.leader_hint() != NodeId{}) core.member_blocked(core.leader_hint(), now);
    if (!core.is_leader() || CFS_MUTANT(raft_host_quiesces_unwatched)) continue;
    // The node's heartbeat has stopped, so the group needs its own.
    core.wake(now);
    core.used(now);
  }
}

}  // namespace claudefs::raft
