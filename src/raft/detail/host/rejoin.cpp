#include "raft/detail/host/rejoin.h"

#include <algorithm>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/log.h"
#include "base/mutant.h"
#include "raft/detail/host/node_host.h"
#include "raft/detail/membership.h"
#include "raft/detail/witnesses.h"
#include "raft/rejoin_obstacle.h"

namespace claudefs::raft {

using namespace std::chrono_literals;

namespace {
constexpr runtime::Duration kBetweenRejoins = 200ms;
constexpr runtime::Duration kAskTimeout = 1s;
constexpr runtime::Duration kObstacleAfter = 5s;
constexpr runtime::Duration kSayAgainAfter = 30s;
// Whether this node is still a member of the groups that it waits for.
constexpr runtime::Duration kAskAgainAfter = 15s;

// True if these members cannot have decided anything without a node other than `self`. That node remembers
// the decision, also one that brought other members.
bool has_witness(const Configuration& members, NodeId self) {
  if (CFS_MUTANT(raft_host_needs_no_witness)) return true;
  return !members.voters.empty() && !members.quorum([&](NodeId node) { return node == self; });
}
}  // namespace

runtime::Task<Result<void>> forget_membership(runtime::Env& env, std::string log_directory) {
  co_await env.disk().remove(fmt::format("{}/{}", log_directory, kMemberFile));
  co_await env.disk().sync_directory(log_directory);
  co_return Result<void>{};
}

Rejoin::Rejoin(NodeHost& node, ReactorHost& main, ReactorParts parts)
    : node_(node),
      main_(main),
      parts_(std::move(parts)),
      env_(parts_.env),
      options_(node.options()),
      state_(*node.state()),
      takes_part_(state_.remembers),
      scope_(env_.executor()) {}

void Rejoin::start() {
  if (!takes_part_) scope_.spawn(run());
}

runtime::Task<void> Rejoin::stop() { return scope_.join(); }

// A cluster that has not begun yet waits for its founders, which is no fault.
std::string Rejoin::obstacle() const {
  const bool has_cluster = !options_.waits_for || options_.waits_for().empty();
  return has_cluster && waits_since_ && env_.now() - *waits_since_ >= kObstacleAfter ? waits_for_ : "";
}

std::string rejoin_obstacle(Host& host) { return dynamic_cast<NodeHost&>(host).rejoin().obstacle(); }

void Rejoin::doubt(ShardId group, LogIndex last) {
  if (!main_.is_running() || !state_.remembers.exchange(false)) return;
  log::error("raft", "this node lost what it had acknowledged; was its disk rolled back? Asking the others",
             {log::kv("group", group), log::kv("last", last)});
  scope_.spawn(forget_and_run());
}

runtime::Task<void> Rejoin::forget_and_run() {
  const Result<void> done = co_await forget_membership(env_, options_.log_directory);
  if (!done) co_return node_.disk_failed(done.error());
  co_await run();
}

runtime::Task<Result<Rejoin::Survey>> Rejoin::survey(std::optional<NodeId> forgetful) {
  const ReactorHost::Question<Survey> question = [forgetful](ReactorHost& host) {
    return host.survey(forgetful);
  };
  Survey all;
  for (unsigned index = 0; index < state_.slots.size(); ++index)
    all.merge(co_await main_.ask(index, question));
  co_return std::move(all);
}

bool Rejoin::must_ask(const Survey& groups) const {
  return !takes_part_ || std::ranges::any_of(groups, [](const auto& g) { return g.second.doubts; });
}

runtime::Task<void> Rejoin::run() {
  runtime::Instant say_at = env_.now() + 2s;
  runtime::Instant ask_again_at = env_.now() + kAskAgainAfter;
  while (main_.is_running()) {
    Result<Survey> groups = co_await survey(std::nullopt);
    if (groups && must_ask(*groups)) {
      const bool joined = (co_await try_rejoin(*groups)).value_or(false);
      waits_since_ = joined ? std::nullopt : std::optional(waits_since_.value_or(env_.now()));
      if (joined) groups = co_await survey(std::nullopt);
      if (!joined && env_.now() >= say_at) {
        log::warn("raft", "this node's log is new, or lost something: it takes part once " + waits_for_);
        say_at = env_.now() + kSayAgainAfter;
      }
    }
    if (!groups) co_return;  // the node stops, or its disk has failed
    if (!must_ask(*groups)) {
      if (std::ranges::all_of(*groups, [](const auto& g) { return g.second.remembers; })) {
        const Result<void> written = co_await remember();
        if (!written) node_.disk_failed(written.error());
        co_return;
      }
      if (env_.now() >= ask_again_at) {
        (void)co_await try_rejoin(*groups);
        ask_again_at = env_.now() + kAskAgainAfter;
      }
    }
    co_await env_.executor().sleep(kBetweenRejoins);
  }
}

// What the other nodes said.
struct Rejoin::Told {
  std::map<ShardId, std::map<NodeId, Stand>> groups;
  std::vector<NodeId> forgetful;
  std::set<NodeId> silent;

  // True if a quorum of `members` has answered about the group, and has its state.
  bool has_intact_quorum(ShardId group, const Configuration& members) const {
    return members.quorum([&](NodeId node) {
      return groups.at(group).contains(node) && std::ranges::count(forgetful, node) == 0;
    });
  }
};

// Asks every node at once, because a node without memory cannot know who the members are now.
runtime::Task<Rejoin::Told> Rejoin::ask_all(const Survey* groups) {
  std::set<NodeId> peers;
  if (options_.nodes)
    for (NodeId node : options_.nodes()) peers.insert(node);
  for (const auto& [id, group] : *groups)
    for (NodeId node : group.configuration.everyone()) peers.insert(node);
  peers.erase(options_.self);
  Told told;
  std::vector<runtime::Task<void>> questions;
  for (NodeId node : peers) questions.push_back(ask_one(&told, node));
  co_await runtime::join_all(env_.executor(), std::move(questions));
  co_return told;
}

runtime::Task<void> Rejoin::ask_one(Told* told, NodeId node) {
  auto reply = co_await net::call(parts_.client, parts_.address_of(node), AskStand(), kAskTimeout).result();
  if (!reply) {
    told->silent.insert(node);
    co_return;
  }
  const StandReply& said = reply->message;
  if (!said.remembers) told->forgetful.push_back(node);
  for (std::size_t i = 0; i < said.groups.size(); ++i) {
    const GroupStand& group = said.groups[i];
    Stand stand{group.term, group.end, {}};
    if (i < said.members.size() && !CFS_MUTANT(raft_host_asks_first_members))
      stand.configuration = said.members[i];
    told->groups[group.group][node] = std::move(stand);
  }
}

// Hosts the groups that this node was made a member of and forgot. Returns false if that is not possible.
runtime::Task<Result<bool>> Rejoin::host_told(const Told* told, const Survey* groups) {
  for (const auto& [id, stands] : told->groups) {
    if (groups->contains(id) || !newest_of(stands).configuration.is_member(options_.self)) continue;
    const ReactorHost::Question<bool> adopt = [group = id](ReactorHost& host) { return host.adopt(group); };
    if (co_await main_.ask(state_.reactor_of(id), adopt)) continue;
    waits_for_ = fmt::format("shard {}, of which it is a member, can be opened", id);
    co_return false;
  }
  co_return true;
}

// True if enough nodes have answered. Of each group that is hosted here, that is every member, by the newest
// word on who the members are. If that word names no other voter, or all who answer have forgotten the group,
// any node may be one by now, so all must answer. Of each other group, it is so many that they would know if
// this node had been made a member.
bool Rejoin::is_complete(Told& told, const Survey& groups) {
  const auto to_start = [&](NodeId node) {
    return fmt::format("node {} at {} answers too: start it", node, parts_.address_of(node));
  };
  for (const auto& [id, group] : groups) {
    const std::map<NodeId, Stand>& stands = told.groups[id];
    const Stand newest = newest_of(stands);
    Configuration members = newest.configuration;
    const bool looks_new = newest.end == LogEnd{} && !CFS_MUTANT(raft_host_begins_without_all);
    if ((looks_new || !has_witness(members, options_.self)) && !told.silent.empty()) {
      waits_for_ = to_start(*told.silent.begin());
      return false;
    }
    if (members.voters.empty()) members = group.configuration;
    for (NodeId node : members.everyone()) {
      if (node == options_.self || stands.contains(node)) continue;
      if (!told.silent.contains(node))
        waits_for_ = fmt::format("all members of shard {} are ready; node {} is not", id, node);
      else if (told.has_intact_quorum(id, members))
        waits_for_ = fmt::format("{}, or run `claudefs node remove {}` if it is lost", to_start(node), node);
      else
        waits_for_ = to_start(node);
      return false;
    }
  }
  for (u16 id = 0; id < options_.groups; ++id) {
    const std::map<NodeId, Stand>& stands = told.groups[ShardId{id}];
    if (groups.contains(ShardId{id})) continue;
    const Stand newest = newest_of(stands);
    if (newest.configuration.voters.empty() && newest.end != LogEnd{}) {
      waits_for_ =
          fmt::format("a node knows the members of shard {}; the one that has most of it does not", id);
      return false;
    }
    if (told.silent.empty() || told.has_intact_quorum(ShardId{id}, newest.configuration)) continue;
    waits_for_ = fmt::format("most members of shard {} answer; node {} at {} does not: start it", id,
                             *told.silent.begin(), parts_.address_of(*told.silent.begin()));
    return false;
  }
  return true;
}

// Returns nothing, and sets waits_for_, unless enough nodes answer. Adds newly hosted groups to `groups`.
runtime::Task<Result<std::optional<Rejoin::Told>>> Rejoin::ask_round(Survey* groups) {
  Told told = co_await ask_all(groups);
  if (!co_await host_told(&told, groups)) co_return std::optional<Told>();
  *groups = co_await survey(std::nullopt);
  if (!is_complete(told, *groups)) co_return std::optional<Told>();
  co_return std::optional(std::move(told));
}

// Makes what the others say the floor of every group. If that is not possible now, sets waits_for_ and
// returns false.
runtime::Task<Result<bool>> Rejoin::try_rejoin(Survey groups) {
  if (std::string other = options_.waits_for ? options_.waits_for() : ""; !other.empty()) {
    waits_for_ = std::move(other);
    co_return false;
  }
  // Until a leader has answered, it may commit with an acknowledgement that this node has forgotten. A node
  // that answered before it may lack that entry, so only a second round finds them all.
  std::optional<Told> first = co_await ask_round(&groups);
  if (!first) co_return false;
  std::optional<Told> told = first;
  if (!CFS_MUTANT(raft_host_rejoin_asks_once)) told = co_await ask_round(&groups);
  if (!told) co_return false;
  bool untouched = true;
  std::map<unsigned, std::map<ShardId, Stand>> floors;  // by reactor
  for (const auto& [id, group] : groups) {
    Stand newest = newest_of(told->groups[id]);
    newest.term = std::max(newest.term, newest_of(first->groups[id]).term);
    const bool is_new = newest.end == LogEnd{} && newest.term == Term{} && group.end == LogEnd{};
    floors[state_.reactor_of(id)][id] = newest;
    untouched = untouched && is_new;
    if (is_new) continue;
    std::vector<NodeId> lost = blocking_amnesiacs(told->groups[id], told->forgetful, options_.self);
    if (lost.empty()) continue;
    lost.push_back(options_.self);
    std::ranges::sort(lost);
    waits_for_ = fmt::format(
        "more replicas of shard {} are intact: nodes {} have lost their logs, and what they held may exist "
        "nowhere else. Put their original disks back, or restore the cluster from a backup",
        id, fmt::join(lost, ", "));
    co_return false;
  }
  for (auto& [index, of_reactor] : floors) {
    const ReactorHost::Question<void> rejoin = [others = std::move(of_reactor)](ReactorHost& host) {
      return host.rejoin(others);
    };
    co_await main_.ask(index, rejoin);
  }
  // A group in which nothing was ever written has nothing to forget, so others may count on this node at
  // once.
  if (untouched) {
    const Result<void> written = co_await remember().result();
    if (!written) {
      node_.disk_failed(written.error());
      co_return false;
    }
  } else if (must_ask(groups)) {
    log::info("raft", "the log is new, or lost something: receiving from the other members what it held");
  }
  takes_part_ = true;
  main_.tell_all([](ReactorHost& host) { host.take_part(); });
  co_return true;
}

runtime::Task<Result<void>> Rejoin::remember() {
  if (state_.remembers) co_return Result<void>{};
  const std::string path = fmt::format("{}/{}", options_.log_directory, kMemberFile);
  const std::unique_ptr<runtime::File> file = co_await env_.disk().open(path, runtime::OpenMode::create);
  co_await file->flush();
  co_await env_.disk().sync_directory(options_.log_directory);
  state_.remembers = true;
  log::info("raft", "this node is a member of all its shards");
  co_return Result<void>{};
}

runtime::Task<Result<net::TypedReply<StandReply>>> Rejoin::answer(NodeId peer) {
  for (unsigned index = 1; index < state_.slots.size(); ++index)
    if (state_.is_stuck(index, env_.now()))
      co_return fail(Errc::unavailable, "a reactor of this node is blocked");
  net::TypedReply<StandReply> reply;
  reply.message.remembers = state_.remembers;
  const Survey groups = co_await survey(peer);
  for (const auto& [id, group] : groups) {
    reply.message.groups.push_back({id, group.durable.term, group.durable.end});
    reply.message.members.push_back(group.durable.configuration);
    if (group.doubts || !state_.remembers) reply.message.remembers = false;
  }
  co_return std::move(reply);
}

// The part of each reactor.

void ReactorHost::doubt_if_it_does(Group& group) {
  if (!group.core.doubts() || !state_->remembers) return;
  tell(0, [id = group.id, last = group.core.log().last()](ReactorHost& main) {
    main.node_.rejoin().doubt(id, last);
  });
}

runtime::Task<Result<ReactorHost::Survey>> ReactorHost::survey(std::optional<NodeId> forgetful) {
  if (failed_) co_return fail(Errc::unavailable, "raft has stopped on this node");
  Survey all;
  for (auto& [id, group] : groups_) {
    Core& core = group->core;
    all[id] = {core.stand(), core.configuration(), core.log_end(), core.doubts(), core.remembers()};
    if (!forgetful) continue;
    core.peer_forgot(*forgetful, env_.now());
    mark(*group);
  }
  co_return std::move(all);
}

runtime::Task<Result<bool>> ReactorHost::adopt(ShardId group) { co_return find_or_adopt(group) != nullptr; }

runtime::Task<Result<void>> ReactorHost::rejoin(std::map<ShardId, Stand> others) {
  for (const auto& [id, newest] : others) {
    Group& group = *find(id);
    // The group's members changed before this replica had everything again, and nobody will send it the rest.
    const bool left_out = !group.core.remembers() && excludes(newest.configuration, options_.self);
    if (takes_part_ && !group.core.doubts() && !left_out) continue;
    group.core.rejoin(newest, env_.now());
    mark(group);
  }
  co_return Result<void>{};
}

}  // namespace claudefs::raft
