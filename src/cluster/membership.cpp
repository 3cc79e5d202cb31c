#include "cluster/membership.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/log.h"
#include "base/mutant.h"
#include "cluster/detail/heard.h"
#include "runtime/rounds.h"

namespace claudefs::cluster {

using runtime::Duration;
using runtime::Instant;
using runtime::Task;

void ClusterMap::take_out(std::size_t node) {
  const auto erase = [node](auto& each) {
    if (node < each.size()) each.erase(each.begin() + static_cast<std::ptrdiff_t>(node));
  };
  erase(nodes);
  erase(racks);
  erase(clocks_ahead);
  erase(shard_bytes_allowed);
  erase(formats);
}

const NodeView* ClusterMap::find(NodeId node) const {
  for (const NodeView& view : nodes)
    if (view.id == node) return &view;
  return nullptr;
}
std::vector<NodeId> ClusterMap::up() const {
  std::vector<NodeId> out;
  for (const NodeView& view : nodes)
    if (view.state == NodeState::up) out.push_back(view.id);
  return out;
}

Racks ClusterMap::racks_of_nodes() const {
  Racks out;
  for (std::size_t i = 0; i < std::min(nodes.size(), racks.size()); ++i)
    if (!racks[i].empty()) out[nodes[i].id] = racks[i];
  return out;
}

bool ClusterMap::is_filled_by_shards() const {
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const NodeStats& stats = nodes[i].stats;
    const u64 allowed = i < shard_bytes_allowed.size() ? shard_bytes_allowed[i] : 0;
    const u64 most = std::max(stats.shard_bytes_max, allowed);
    if (nodes[i].state == NodeState::up && stats.shard_bytes > most / 8 * 7) return true;
  }
  return false;
}

namespace {

// What the handlers share. They may outlive the Membership.
struct Shared {
  Shared(runtime::Env& e, const ClusterSpec& s, std::shared_ptr<NodeList> list,
         std::shared_ptr<AgreedClock> agreed, NodeId me, std::function<Heartbeat()> own_figures,
         MembershipOptions o)
      : env(e),
        spec(s),
        nodes(std::move(list)),
        clock(std::move(agreed)),
        self(me),
        own(std::move(own_figures)),
        options(std::move(o)),
        heard(e, me, first_members(s, *nodes), options) {
    follow_list();
  }
  static std::vector<std::vector<NodeId>> first_members(const ClusterSpec& spec, const NodeList& nodes) {
    std::vector<std::vector<NodeId>> out;
    for (u16 shard = 0; shard < spec.shards; ++shard)
      out.push_back(replicas_of(nodes.map().founders(), ShardId{shard}));
    return out;
  }

  bool is_stuck() const { return own && options.is_stuck && options.is_stuck(); }

  void follow_list() {
    if (followed == nodes->map().epoch) return;
    followed = nodes->map().epoch;
    heard.set_nodes(nodes->map().ids());
  }
  // This node's own figures, which are recorded like those of any other node.
  Heartbeat own_beat() {
    Heartbeat mine = own ? own() : Heartbeat{};
    mine.nodes_epoch = nodes->map().epoch;
    return heard.begin(std::move(mine));
  }
  ClusterMap map() {
    follow_list();
    if (own) own_beat();
    ClusterMap out;
    out.name = spec.name;
    out.id = spec.id;
    out.nodes_epoch = nodes->map().epoch;
    out.draining = nodes->map().draining;
    out.min_client_level = nodes->map().min_client_level;
    out.strips_bypass_tls = nodes->map().strips_bypass_tls;
    out.leaving = nodes->map().leaving;
    out.maintained = nodes->map().maintained(env.wall_now());
    std::set<NodeId> strangers;
    for (const NodeEntry& node : nodes->map().nodes) {
      const Heartbeat& said = heard.find(node.id)->said;
      NodeView view{node.id, node.address, heard.state_of(node.id), said.stats};
      if (nodes->map().drains(node.id) && view.stats.disk_fault.empty()) view.stats.disk_fault = kDrains;
      if (view.state == NodeState::up) strangers.insert(said.strangers.begin(), said.strangers.end());
      (node.joined ? out.nodes : out.awaited).push_back(std::move(view));
      if (!node.joined) continue;
      out.racks.push_back(node.rack);
      out.clocks_ahead.push_back(ahead_of(node.id));
      out.shard_bytes_allowed.push_back(said.shard_bytes_allowed);
      out.formats.push_back(said.formats);
    }
    out.strangers.assign(strangers.begin(), strangers.end());
    const detail::Leaders& leaders = heard.leaders();
    for (u16 s = 0; s < spec.shards; ++s) {
      const bool is_known = heard.state_of(leaders.leader(s)) == NodeState::up;
      out.shards.push_back({ShardId{s}, leaders.members(s), is_known ? leaders.leader(s) : NodeId{}});
    }
    return out;
  }

  std::optional<i64> ahead_of(NodeId node) const {
    const std::optional<Duration> skew = node == self ? clock->own_skew() : clock->skew_of(node);
    if (!skew) return std::nullopt;
    return std::chrono::duration_cast<std::chrono::milliseconds>(*skew).count();
  }

  runtime::Env& env;
  ClusterSpec spec;
  std::shared_ptr<NodeList> nodes;
  std::shared_ptr<AgreedClock> clock;
  NodeId self;
  std::function<Heartbeat()> own;
  MembershipOptions options;
  detail::Heard heard;
  std::optional<u64> followed;  // the epoch of the node map that `heard` follows
};

// Asks over the connection on which the other node spoke, because its address may not be known yet.
Task<Result<void>> ask_for_nodes(std::shared_ptr<Shared> shared, std::weak_ptr<net::Channel> sender) {
  const std::shared_ptr<net::Channel> channel = sender.lock();
  if (channel == nullptr || CFS_MUTANT(cluster_nobody_asks_for_nodes)) co_return Result<void>();
  const net::Reply reply =
      co_await channel->call(AskNodes::kMethod, wire::encode(AskNodes()), {}, shared->options.interval);
  ToldNodes newer = co_await ToldNodes::from(reply);
  co_return co_await shared->nodes->learn(std::move(newer)).result();
}
Task<Result<net::TypedReply<HeartbeatReply>>> take_heartbeat(std::shared_ptr<Shared> shared, Heartbeat beat,
                                                             net::Request request) {
  if (beat.nodes_epoch > shared->nodes->map().epoch)
    (void)co_await ask_for_nodes(shared, request.channel).result();
  if (beat.from != request.peer || shared->nodes->map().find(request.peer) == nullptr)
    co_return fail(Errc::access_denied,
                   fmt::format("a heartbeat of node {} came from node {}", beat.from, request.peer));
  shared->follow_list();
  detail::Heard& heard = shared->heard;
  heard.hear(beat, request.body);
  if (shared->is_stuck()) co_return fail(Errc::unavailable, "a reactor of the node is blocked");
  HeartbeatReply reply;
  if (beat.beat != 0) {
    SignsOfLife signs;  // none from a node that takes this one for one of an older release
    if (!request.payload.empty()) signs = co_await wire::decode<SignsOfLife>(request.payload);
    heard.hear(beat, signs);
    reply.beat = heard.find(beat.from)->beat;
    reply.news = heard.news_for(beat, signs);
  }
  reply.clock = shared->env.wall_now().ns;
  co_return net::TypedReply<HeartbeatReply>{std::move(reply), {}};
}
Task<Result<net::TypedReply<NodeMap>>> give_nodes(std::shared_ptr<Shared> shared) {
  const ToldNodes told = co_await shared->nodes->tell();
  co_return told.to_reply();
}
Task<Result<net::TypedReply<ClusterMap>>> give_map(std::shared_ptr<Shared> shared) {
  // A removed node gets no heartbeats, so its map would show all others as down.
  if (shared->nodes->map().find(shared->self) == nullptr)
    co_return fail(Errc::unavailable,
                   fmt::format("node {} was removed from the cluster: ask another node", shared->self));
  co_return net::TypedReply<ClusterMap>{shared->map(), {}};
}

class MembershipImpl final : public Membership {
 public:
  MembershipImpl(runtime::Env& env, net::Client& client, std::shared_ptr<Shared> shared)
      : env_(env),
        client_(client),
        shared_(std::move(shared)),
        stopped_(env.executor()),
        scope_(env.executor()) {
    for (const Listeners group : {Listeners::up, Listeners::absent, Listeners::of_older_release})
      scope_.spawn(speak_to(group));
    scope_.spawn(tell_of_changes());
  }
  ~MembershipImpl() override { shared_->own = nullptr; }  // it refers to objects of our owner

  ClusterMap map() const override { return shared_->map(); }
  bool is_up(NodeId node) const override { return shared_->heard.state_of(node) == NodeState::up; }
  Task<void> stop() override {
    stopped_.set();
    co_await scope_.join();
  }

 private:
  using Listeners = detail::Heard::Listeners;

  // Speaks to them one after the other over the interval, so that each hears what the one before has
  // answered. Only a node that has just started has nothing to wait for.
  Task<void> speak_to(Listeners group) {
    for (bool is_first = true; !stopped_.is_set(); is_first = false) {
      shared_->follow_list();
      const Instant began = env_.now();
      const std::vector<NodeId> next = shared_->heard.next(group);
      for (std::size_t i = 0; i < next.size(); ++i) {
        scope_.spawn(beat(next[i], group));
        if (is_first) continue;
        const Duration until = shared_->options.interval * (i + 1) / next.size();
        if (co_await stopped_.wait_until(began + until)) co_return;
      }
      if (is_first)
        co_await stopped_.wait_until(began + shared_->options.interval);
      else if (next.empty())
        co_await stopped_.wait_until(runtime::next_round(began, shared_->options.interval));
    }
  }
  Task<void> beat(NodeId to, Listeners group) {
    if (shared_->is_stuck()) co_return;
    const Heartbeat beat = shared_->own_beat();
    Buffer signs;
    if (group != Listeners::of_older_release) signs = wire::encode(shared_->heard.signs_for(beat));
    const std::string address = shared_->nodes->address_of(to);
    const Instant asked = env_.now();
    const auto reply =
        co_await net::call(client_, address, beat, shared_->options.interval, std::move(signs)).result();
    if (reply) {
      hear_clock(to, reply->message, asked, env_.now());
      shared_->heard.go_on_after(reply->message.beat);
      shared_->heard.hear(reply->message.news);
    } else if (reply.error().code == Errc::access_denied) {
      (void)co_await hear_of_own_end(address).result();
    }
  }

  // Another node does not listen to this one: perhaps it is off the list.
  Task<Result<void>> hear_of_own_end(std::string address) {
    const ToldNodes newest = co_await ask_nodes(&client_, address, shared_->options.interval);
    const bool is_off = newest.map.find(shared_->self) == nullptr;
    if (newest.map.epoch <= shared_->nodes->map().epoch || !is_off) co_return Result<void>();
    co_await shared_->nodes->learn(newest);
    co_return Result<void>();
  }

  // The clock was read between question and answer. Assume the middle, which is wrong by half of that time at
  // most.
  void hear_clock(NodeId node, const HeartbeatReply& reply, Instant asked, Instant answered) {
    const Duration took = answered - asked;
    if (took >= shared_->options.interval) return;
    // An older release does not tell its time. It then counts as one that agrees with us, as if there were no
    // other clock.
    if (reply.clock == 0)
      shared_->clock->observe(node, env_.wall_now(), answered);
    else
      shared_->clock->observe(node, {reply.clock}, asked + took / 2);
  }
  Task<void> tell_of_changes() {
    std::map<NodeId, NodeState> told;
    for (;;) {
      for (const detail::Heard::Member& member : shared_->heard.members()) {
        const NodeState now = shared_->heard.state_of(member.node);
        const NodeState before = std::exchange(told[member.node], now);
        const std::string address = shared_->nodes->address_of(member.node);
        if (now == before || member.node == shared_->self) continue;
        if (now == NodeState::up)
          log::info("cluster", "node is up", {log::kv("node", member.node), log::kv("address", address)});
        if (now == NodeState::down)
          log::warn("cluster", "node is down: it does not answer; start it again, or see its log",
                    {log::kv("node", member.node), log::kv("address", address)});
      }
      if (co_await stopped_.wait_until(runtime::next_round(env_.now(), shared_->options.interval))) break;
    }
  }

  runtime::Env& env_;
  net::Client& client_;
  std::shared_ptr<Shared> shared_;
  runtime::Event stopped_;
  runtime::Scope scope_;
};

}  // namespace

std::unique_ptr<Membership> Membership::start(runtime::Env& env, net::Client& client,
                                              net::MethodTable& methods, const ClusterSpec& spec,
                                              std::shared_ptr<NodeList> nodes,
                                              std::shared_ptr<AgreedClock> clock, NodeId self,
                                              std::function<Heartbeat()> own, MembershipOptions options) {
  auto shared = std::make_shared<Shared>(env, spec, std::move(nodes), std::move(clock), self, std::move(own),
                                         std::move(options));
  methods.on<Heartbeat>(
      [shared](Heartbeat beat, net::Request request) {
        return take_heartbeat(shared, std::move(beat), std::move(request));
      },
      net::Subject::Kind::node);
  methods.on<AskNodes>([shared](AskNodes, net::Request) { return give_nodes(shared); },
                       net::Subject::Kind::client);
  methods.on<GetMap>([shared](GetMap, net::Request) { return give_map(shared); }, net::Subject::Kind::client);
  return std::make_unique<MembershipImpl>(env, client, std::move(shared));
}

}  // namespace claudefs::cluster
