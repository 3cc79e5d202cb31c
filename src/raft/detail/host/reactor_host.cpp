// Starts and stops a reactor's host, adds groups, and reports their status.
#include <algorithm>

#include <fmt/format.h>

#include "raft/detail/host/node_host.h"

namespace claudefs::raft {
namespace {
template <class R>
runtime::Task<Result<net::TypedReply<R>>> gone() {
  co_return fail(Errc::unavailable, "raft has stopped on this node");
}
}  // namespace

ReactorHost::ReactorHost(NodeHost& node, unsigned index, ReactorParts parts, Recovery recovered,
                         bool takes_part)
    : node_(node),
      index_(index),
      parts_(std::move(parts)),
      env_(parts_.env),
      owner_(env_),
      options_(node.options()),
      state_(node.state()),
      slot_(state_->slots[index]),
      recovered_(std::move(recovered)),
      sender_{.boot = state_->boot},
      work_(env_.executor()),
      write_work_(env_.executor()),
      takes_part_(takes_part),
      scope_(env_.executor()) {
  owner_.check();
  slot_.host = this;
  serve();
}

ReactorHost::~ReactorHost() {
  if (slot_.host != nullptr) slot_.host = nullptr;  // after stop(), its reactor may be reading it
}

// The handlers outlive the host.
void ReactorHost::serve() {
  constexpr auto kNodes = net::Subject::Kind::node;
  const auto own = [state = state_, index = index_] {
    ReactorHost* const host = state->slots[index].host;
    if (host != nullptr) host->check_owner();
    return host;
  };
  parts_.methods.on<RaftMessages>(
      [own](RaftMessages batch, const net::Request& request) {
        ReactorHost* const host = own();
        return host == nullptr ? gone<net::Empty>() : host->on_messages(std::move(batch), request.peer);
      },
      kNodes);
  parts_.methods.on<WatchdogHeartbeat>(
      [own](WatchdogHeartbeat heartbeat, const net::Request& request) {
        ReactorHost* const host = own();
        return host == nullptr ? gone<net::Empty>() : host->on_watchdog(heartbeat, request.peer);
      },
      kNodes);
  parts_.methods.on<SnapshotPiece>(
      [own](const SnapshotPiece& piece, const net::Request& request) {
        ReactorHost* const host = own();
        if (host == nullptr) return gone<SnapshotReply>();
        const unsigned index = host->state_->reactor_of(piece.group);
        if (index != host->index_ && host->state_->is_stuck(index, host->env_.now()))
          return gone<SnapshotReply>();
        return host->ask<net::TypedReply<SnapshotReply>>(
            index, [piece, from = request.peer, content = request.payload](ReactorHost& owner) {
              return owner.on_snapshot(piece, from, content);
            });
      },
      kNodes);
  parts_.methods.on<AskStand>(
      [own](AskStand, const net::Request& request) {
        ReactorHost* const host = own();
        if (host == nullptr) return gone<StandReply>();
        return host->ask<net::TypedReply<StandReply>>(
            0, [from = request.peer](ReactorHost& main) { return main.node_.rejoin().answer(from); });
      },
      kNodes);
}

void ReactorHost::post(std::shared_ptr<NodeState> state, unsigned index, Notice notice) {
  runtime::Executor& executor = state->slots[index].reactor->executor();
  executor.post_remote([state = std::move(state), index, notice = std::move(notice)] {
    if (ReactorHost* const host = state->slots[index].host) notice(*host);
  });
}

void ReactorHost::tell(unsigned index, Notice notice) {
  owner_.check();
  index == index_ ? notice(*this) : post(state_, index, std::move(notice));
}

void ReactorHost::tell_all(const Notice& notice) {
  for (unsigned index = 0; index < state_->slots.size(); ++index) tell(index, notice);
}

Result<void> ReactorHost::add_group(ShardId id, std::vector<NodeId> initial_members, StateMachine& machine) {
  if (groups_.contains(id)) return fail(Errc::exists, fmt::format("group {} is already hosted", id));
  Recovered recovered;
  if (auto kept = recovered_.extract(id)) {
    RaftLog::Found& found = kept.mapped();
    recovered.hard_state = found.hard_state;
    recovered.log = std::move(found.log);
    recovered.configuration = std::move(found.start.configuration);
    recovered.changes = std::move(found.changes);
  }
  const bool is_known = !recovered.configuration.voters.empty() || recovered.log.start().value != 0;
  if (!is_known) recovered.configuration = Configuration::of(std::move(initial_members));
  recovered.applied = machine.applied();
  recovered.applied_term = machine.applied_term();

  CoreOptions core;
  core.group = id;
  core.self = options_.self;
  core.heartbeat = options_.heartbeat;
  core.election_timeout = options_.election_timeout;
  core.lease_drift_max = options_.lease_drift_max;
  core.seed = env_.random().next();
  core.cache_bytes = options_.cache_bytes;
  core.quiesce_after = options_.quiesce_after;
  auto group = std::make_unique<Group>(id, Core(core, std::move(recovered), env_.now()), machine);
  follow_members(*group);
  groups_.emplace(id, std::move(group));
  const std::lock_guard locked(state_->lock);
  state_->groups.insert(id);
  return {};
}

void ReactorHost::start() {
  next_balance_ = env_.now() + options_.balance_every;
  scope_.spawn(run_turns());
  scope_.spawn(run_persist());
  scope_.spawn(run_ticks());
}

HostedGroup* ReactorHost::find(ShardId group) const {
  auto it = groups_.find(group);
  return it == groups_.end() ? nullptr : it->second.get();
}

bool ReactorHost::holds_lease(ShardId id) const {
  const Group* group = find(id);
  return group != nullptr && !failed_ && group->announced && group->core.holds_lease(env_.now());
}

bool ReactorHost::leads(ShardId id) const {
  const Group* group = find(id);
  return group != nullptr && group->announced && group->core.is_leader();
}

GroupStatus ReactorHost::status(ShardId id) const {
  GroupStatus status;
  status.group = id;
  const Group* group = find(id);
  if (group == nullptr) return status;
  const Core& core = group->core;
  status.quiescent = core.is_quiescent();
  status.leader = leads(id);
  status.stopped = group->stopped;
  if (core.leader_hint().value != 0 && !group->stopped) status.leader_hint = core.leader_hint();
  status.term = core.term();
  status.commit = core.commit();
  status.applied = core.applied_index();
  status.last = core.log().last();
  status.members = core.configuration().everyone();
  status.voters = core.configuration().voters;
  status.learners = core.configuration().learners;
  status.changing = core.is_changing();
  if (!core.is_leader()) return status;
  for (NodeId node : status.members) {
    constexpr u64 kClose = 1024;
    const LogIndex match = core.match_of(node);  // 0 also of a member that has lost its log
    const bool close = match != LogIndex{} && match.value + kClose >= status.last.value;
    if (node != options_.self && !(close && core.is_active(node, env_.now()))) status.lagging.push_back(node);
  }
  return status;
}

Error ReactorHost::not_leader(const Group& group) const {
  const NodeId hint = group.core.leader_hint();
  if (hint.value == 0 || hint == options_.self)
    return Error{Errc::not_leader, fmt::format("group {}: no leader is known", group.id)};
  return Error{Errc::not_leader, fmt::format("group {}: node {} leads", group.id, hint)};
}

runtime::Task<Result<void>> ReactorHost::stop() {
  owner_.check();
  stopping_ = true;
  for (auto& [id, group] : groups_) fail_waiters(*group, Error{Errc::cancelled, "raft is stopping"});
  work_.notify_all();
  write_work_.notify_all();
  scope_.stop_accepting();
  co_await scope_.join();
  while (visitors_ != 0) co_await env_.executor().sleep(std::chrono::milliseconds(1));
  slot_.host = nullptr;
  co_return Result<void>{};
}

}  // namespace claudefs::raft
