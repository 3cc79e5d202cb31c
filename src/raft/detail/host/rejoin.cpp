// A node whose log directory is new or was lost may have voted and acknowledged entries before. In a group of
// three, a member that forgets this breaks Raft. So the node takes no part until all other members have told
// where they stand. It votes and stands for election without limits again when it has what they had
// (Core::rejoin; docs/raft.md gives the reasons). Then the file `member` is written into the log directory.
#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "raft/detail/host/host_impl.h"

namespace claudefs::raft {

using namespace std::chrono_literals;

namespace {
constexpr runtime::Duration kBetweenRejoins = 200ms;
constexpr runtime::Duration kAskTimeout = 1s;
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

// A leader has proved that this replica acknowledged entries that it does not have: its disk is an older
// image.
void HostImpl::doubt_if_it_does(Group& group) {
  if (!group.core.doubts() || !remembers_) return;
  remembers_ = false;
  log::error("raft", "this node lost what it had acknowledged; was its disk rolled back? Asking the others",
             {log::kv("group", group.id), log::kv("last", group.core.log().last())});
  scope_.spawn([](HostImpl* self) -> runtime::Task<void> {
    const Result<void> done = co_await forget_membership(self->env_, self->options_.log_directory).result();
    if (!done) co_return self->disk_failed(done.error());
    co_await self->run_rejoin();
  }(this));
}

bool HostImpl::must_ask() const {
  return !takes_part_ || std::ranges::any_of(groups_, [](const auto& g) { return g.second->core.doubts(); });
}

runtime::Task<void> HostImpl::run_rejoin() {
  runtime::Instant say_at = env_.now() + 2s;
  runtime::Instant ask_again_at = env_.now() + kAskAgainAfter;
  while (!stopping_ && !failed_) {
    bool waits = must_ask();
    if (waits) waits = !co_await try_rejoin();
    if (waits) {
      if (env_.now() >= say_at) {
        log::warn("raft", "this node's log is new, or lost something: it takes part once " + waits_for_);
        say_at = env_.now() + kSayAgainAfter;
      }
    } else if (std::ranges::all_of(groups_, [](const auto& g) { return g.second->core.remembers(); })) {
      const Result<void> written = co_await remember().result();
      if (!written) disk_failed(written.error());
      co_return;
    } else if (env_.now() >= ask_again_at) {
      (void)co_await try_rejoin();
      ask_again_at = env_.now() + kAskAgainAfter;
    }
    co_await env_.executor().sleep(kBetweenRejoins);
  }
}

// What the other nodes said.
struct HostImpl::Told {
  std::map<ShardId, std::map<NodeId, Stand>> groups;
  std::vector<NodeId> forgetful;
  std::set<NodeId> silent;
};

// Asks every node at once, because a node without memory cannot know who the members are now.
runtime::Task<HostImpl::Told> HostImpl::ask_all() {
  std::set<NodeId> peers;
  if (options_.nodes)
    for (NodeId node : options_.nodes()) peers.insert(node);
  for (auto& [id, group] : groups_)
    for (NodeId node : group->core.configuration().everyone()) peers.insert(node);
  peers.erase(options_.self);
  Told told;
  std::vector<runtime::Task<void>> questions;
  for (NodeId node : peers) questions.push_back(ask_one(&told, node));
  co_await runtime::join_all(env_.executor(), std::move(questions));
  co_return told;
}

runtime::Task<void> HostImpl::ask_one(Told* told, NodeId node) {
  auto reply = co_await net::call(client_, address_of_(node), AskStand(), kAskTimeout).result();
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
bool HostImpl::host_told(const Told& told) {
  for (const auto& [id, stands] : told.groups) {
    if (!newest_of(stands).configuration.is_member(options_.self) || find_or_adopt(id) != nullptr) continue;
    waits_for_ = fmt::format("shard {}, of which it is a member, can be opened", id);
    return false;
  }
  return true;
}

// True if enough nodes have answered. Of each group that is hosted here, that is every member, by the newest
// word on who the members are. If that word names no other voter, or all who answer have forgotten the group,
// any node may be one by now, so all must answer. Of each other group, it is so many that they would know if
// this node had been made a member.
bool HostImpl::is_complete(Told& told) {
  const auto to_start = [&](NodeId node) {
    return fmt::format("node {} at {} answers too: start it", node, address_of_(node));
  };
  for (auto& [id, group] : groups_) {
    const std::map<NodeId, Stand>& stands = told.groups[id];
    const Stand newest = newest_of(stands);
    Configuration members = newest.configuration;
    const bool looks_new = newest.end == LogEnd{} && !CFS_MUTANT(raft_host_begins_without_all);
    if ((looks_new || !has_witness(members, options_.self)) && !told.silent.empty()) {
      waits_for_ = to_start(*told.silent.begin());
      return false;
    }
    if (members.voters.empty()) members = group->core.configuration();
    for (NodeId node : members.everyone()) {
      if (node == options_.self || stands.contains(node)) continue;
      waits_for_ = told.silent.contains(node)
                       ? to_start(node)
                       : fmt::format("all members of shard {} are ready; node {} is not", id, node);
      return false;
    }
  }
  for (u16 id = 0; id < options_.groups; ++id) {
    const std::map<NodeId, Stand>& stands = told.groups[ShardId{id}];
    const auto spoke = [&](NodeId node) { return stands.contains(node); };
    if (groups_.contains(ShardId{id})) continue;
    const Stand newest = newest_of(stands);
    if (newest.configuration.voters.empty() && newest.end != LogEnd{}) {
      waits_for_ =
          fmt::format("a node knows the members of shard {}; the one that has most of it does not", id);
      return false;
    }
    if (told.silent.empty() || newest.configuration.quorum(spoke)) continue;
    waits_for_ = fmt::format("most members of shard {} answer; node {} at {} does not: start it", id,
                             *told.silent.begin(), address_of_(*told.silent.begin()));
    return false;
  }
  return true;
}

// Makes what the others say the floor of every group. If that is not possible now, sets waits_for_ and
// returns false.
runtime::Task<bool> HostImpl::try_rejoin() {
  if (std::string other = options_.waits_for ? options_.waits_for() : ""; !other.empty()) {
    waits_for_ = std::move(other);
    co_return false;
  }
  Told told = co_await ask_all();
  if (!host_told(told) || !is_complete(told)) co_return false;
  bool untouched = true;
  for (auto& [id, group] : groups_) {
    const Stand newest = newest_of(told.groups[id]);
    const bool is_new = newest.end == LogEnd{} && newest.term == Term{} && group->core.log_end() == LogEnd{};
    untouched = untouched && is_new;
    for (NodeId node : told.forgetful) {
      // A node that has lost its log, but not its state, may have the longest log and name no members.
      const bool may_vote = newest.configuration.voters.empty() || newest.configuration.is_voter(node);
      if (is_new || !may_vote) continue;
      waits_for_ = fmt::format(
          "node {}, whose log is new or lost something as well, has its old one back: "
          "what both held may exist nowhere else",
          node);
      co_return false;
    }
  }
  const bool is_news = must_ask();
  for (auto& [id, group] : groups_) {
    const Stand newest = newest_of(told.groups[id]);
    // The group's members changed before this replica had everything again, and nobody will send it the rest.
    const bool left_out = !group->core.remembers() && !newest.configuration.is_member(options_.self);
    if (takes_part_ && !group->core.doubts() && !left_out) continue;
    group->core.rejoin(newest, env_.now());
    mark(*group);
  }
  // A group in which nothing was ever written has nothing to forget, so others may count on this node at
  // once.
  if (untouched) {
    const Result<void> written = co_await remember().result();
    if (!written) {
      disk_failed(written.error());
      co_return false;
    }
  } else if (is_news) {
    log::info("raft", "the log is new, or lost something: receiving from the other members what it held");
  }
  takes_part_ = true;
  co_return true;
}

runtime::Task<Result<void>> HostImpl::remember() {
  if (remembers_) co_return Result<void>{};
  const std::string path = fmt::format("{}/{}", options_.log_directory, kMemberFile);
  const std::unique_ptr<runtime::File> file = co_await env_.disk().open(path, runtime::OpenMode::create);
  co_await file->flush();
  co_await env_.disk().sync_directory(options_.log_directory);
  remembers_ = true;
  log::info("raft", "this node is a member of all its shards");
  co_return Result<void>{};
}

runtime::Task<Result<net::TypedReply<StandReply>>> HostImpl::on_ask_stand(net::Request request) {
  net::TypedReply<StandReply> reply;
  reply.message.remembers = remembers_;
  for (auto& [id, group] : groups_) {
    if (failed_ || stopping_) co_return fail(Errc::unavailable, "raft has stopped on this node");
    const Stand stand = group->core.stand();
    reply.message.groups.push_back({id, stand.term, stand.end});
    reply.message.members.push_back(stand.configuration);
    group->core.peer_forgot(request.peer, env_.now());
    mark(*group);
  }
  co_return std::move(reply);
}

}  // namespace claudefs::raft
