#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "cluster/detail/node_health.h"
#include "cluster/links.h"
#include "cluster/shard_call.h"
#include "net/client_reactors.h"
#include "net/foreign_peer.h"
#include "runtime/backoff.h"
#include "runtime/owner.h"

namespace claudefs::cluster {
namespace {

using runtime::Duration;
using runtime::Instant;
using runtime::Task;
using namespace std::chrono_literals;

constexpr Duration kMapTimeout = 1s;
constexpr Duration kSlowMapTimeout = 5s;  // the time limit of a handshake
constexpr Duration kMapAgeMin = 250ms;    // after a failed round, the map is not fetched again before this
constexpr Duration kTimePerByte = 16us;   // of a request, on a link that gives it 0.5 Mbit/s
constexpr Duration kTransferTimeMax = 6s;

// One call_raw under way.
struct Attempts {
  std::set<NodeId> asked;  // in this round; a round ends when there is nobody left to ask
  std::multiset<NodeId> timed_out;
  std::set<NodeId> foreign;  // their certificates are of another cluster
  runtime::Backoff backoff{5ms, 500ms, 150};
  bool maybe_applied = false;
  Error last{Errc::unavailable, "nobody was asked"};
};

// A member lists at least itself as up. A removed node of a release before 0.3.0 goes on answering.
bool is_from_outsider(const ClusterMap& map) { return map.nodes_epoch != 0 && map.up().empty(); }

class RouterImpl final : public Router {
 public:
  RouterImpl(runtime::Env& env, net::Client& client, std::vector<std::string> seeds, RouterOptions options)
      : env_(env),
        client_(client),
        seeds_(std::move(seeds)),
        options_(options),
        refreshed_(env.executor()),
        scope_(env.executor()) {}

  void follow(MapSource source) { source_ = std::move(source); }
  const ClusterMap& map() const override { return map_; }
  u16 shard_count() const override { return static_cast<u16>(map_.shards.size()); }
  std::string address_of(NodeId node) const override {
    const NodeView* view = map_.find(node);
    return view == nullptr ? std::string() : view->address;
  }

  void set_give_up_after(Duration time) override { options_.give_up_after = time; }

  void learn(ClusterMap map) override { (void)adopt(std::move(map)); }

  Task<Result<void>> refresh() override {
    owner_.check();
    if (!refreshing_) {
      refreshing_ = true;
      scope_.spawn(fetch_map());
    }
    while (refreshing_) co_await refreshed_.wait();
    if (!refresh_error_) co_return Result<void>();
    co_return fail(*refresh_error_);
  }

  Task<Result<Buffer>> call_raw(ShardId shard, u16 kind, RequestId id, Buffer body) override {
    ShardReply reply = co_await call_for_leases(shard, kind, id, std::move(body));
    if (reply.code != Errc::ok) co_return fail(reply.code, std::move(reply.text));
    co_return std::move(reply.body);
  }

  Task<Result<ShardReply>> call_for_leases(ShardId shard, u16 kind, RequestId id, Buffer body) override {
    owner_.check();
    net::Client& partition = net::to_partition(client_, net::partition_of(shard));
    const Instant called = env_.now();
    Buffer request = wire::encode(ShardRequest{shard, kind, id, body, seen_hlc()});
    Attempts attempts;
    while (env_.now() - called < options_.give_up_after) {
      const Instant deadline = called + options_.give_up_after;
      if (shard_count() == 0) {
        Result<void> known = co_await refresh().result();
        if (!known) {
          if (!is_retryable(known.error().code)) co_return fail(known.error());
          attempts.last = known.error();
          co_await pause(attempts, deadline);
          continue;
        }
      }
      if (shard.value >= shard_count())
        co_return fail(Errc::invalid_argument,
                       fmt::format("shard {} of a cluster with {}", shard, shard_count()));
      const NodeId node = choose(shard, attempts);
      if (node == NodeId{}) {
        probe_suspects();
        refresh_in_background();
        co_await pause(attempts, deadline);
        continue;
      }
      const Instant began = env_.now();
      const Duration limit = std::min(timeout_of(request, node, attempts), deadline - began);
      Result<net::Reply> raw =
          co_await partition.call(address_of(node), ShardRequest::kMethod, request, {}, limit).result();
      if (!raw && raw.error().code == Errc::access_denied && net::is_foreign_peer(raw.error())) {
        if (!note_foreign(shard, node, raw.error(), attempts)) co_return fail(raw.error());
        continue;
      }
      if (!raw) {
        // A node that is too old, or whose address another cluster has now, is as good as away: others have
        // the shard, too.
        const bool may_ask_others = is_retryable(raw.error().code) ||
                                    raw.error().code == Errc::wrong_version ||
                                    raw.error().code == Errc::wrong_cluster;
        if (!may_ask_others) co_return fail(raw.error());
        CFS_PROBE(cluster_asked_another_node, "a request is sent to another node after a failure");
        note_failure(shard, node, began, raw.error(), attempts);
        if (CFS_MUTANT(cluster_retry_is_a_new_request))
          request = wire::encode(ShardRequest{shard, kind, {}, body, seen_hlc()});
        if (raw.error().code == Errc::overloaded) co_await pause(attempts, deadline);
        continue;
      }
      health_.good(node);
      ShardReply reply = co_await wire::decode<ShardReply>(raw->body);
      observe_hlc(reply.hlc);
      if (reply.code == Errc::ok) {
        leaders_[shard.value] = node;
        co_return std::move(reply);
      }
      attempts.last = {reply.code, fmt::format("node {}: {}", node, reply.text)};
      if (reply.code == Errc::overloaded) {
        co_await pause(attempts, deadline);
      } else if (reply.code == Errc::not_leader || reply.code == Errc::unavailable ||
                 reply.code == Errc::timed_out) {
        attempts.maybe_applied |= reply.code == Errc::timed_out;
        note_not_leader(shard, node, reply.leader_hint, attempts);
      } else {
        co_return std::move(reply);
      }
    }
    const std::string cause =
        attempts.last.code == Errc::not_leader
            ? "it has no leader, which needs a majority of its nodes: see `claudefs status`"
            : "last: " + attempts.last.to_string();
    co_return fail(
        attempts.maybe_applied ? Errc::timed_out : Errc::unavailable,
        fmt::format("shard {}: no answer within {} ms; {}", shard,
                    std::chrono::duration_cast<std::chrono::milliseconds>(options_.give_up_after).count(),
                    cause));
  }

 private:
  // On a slow link, a copy of a request would queue behind the original and be late too. So large requests
  // get more time, and so do retries. The connection itself notices if the node is silent.
  Duration timeout_of(const Buffer& request, NodeId node, const Attempts& attempts) const {
    const Duration transfer = std::min(kTimePerByte * static_cast<i64>(request.size()), kTransferTimeMax);
    return (options_.attempt_timeout + transfer) *
           (1 << std::min<std::size_t>(attempts.timed_out.count(node), 2));
  }

  // Chooses the leader if it is known, else another replica. Nodes that failed lately are left to probes in
  // the background. So nobody waits for a dead node while a living one may already lead. But if all have
  // failed lately, they are asked all the same. Returns 0 if nobody is left.
  NodeId choose(ShardId shard, const Attempts& attempts) const {
    const std::vector<NodeId>& replicas = map_.shards[shard.value].replicas;
    const NodeId leader = leaders_[shard.value];
    // What is known of a shard may name a node that has left the cluster since.
    const auto is_out = [&](NodeId node) { return health_.is_suspect(node) || map_.find(node) == nullptr; };
    const auto fresh = [&](NodeId node) { return !attempts.asked.contains(node) && !is_out(node); };
    if (leader != NodeId{} && fresh(leader)) return leader;
    for (NodeId node : replicas)
      if (fresh(node)) return node;
    if (!std::ranges::all_of(replicas, is_out)) return {};
    for (NodeId node : replicas)
      if (!attempts.asked.contains(node) && map_.find(node) != nullptr && health_.may_ask(node, env_.now()))
        return node;
    return {};
  }

  // Asks each suspect node whether it is back, with one question at a time. It asks all nodes, because the
  // leader may not be one of the shard's first replicas.
  void probe_suspects() {
    for (const NodeView& node : map_.nodes)
      if (health_.is_suspect(node.id) && probed_.insert(node.id).second)
        scope_.spawn(probe(node.id, node.address));
  }
  Task<void> probe(NodeId node, std::string address) {
    auto reply = co_await net::call(client_, std::move(address), GetMap{}, kMapTimeout);
    if (reply) health_.good(node);
    probed_.erase(node);
  }

  void note_failure(ShardId shard, NodeId node, Instant began, const Error& error, Attempts& attempts) {
    attempts.last = error;
    attempts.maybe_applied |= error.code == Errc::timed_out || error.code == Errc::connection_lost;
    if (error.code == Errc::overloaded) return;
    if (error.code == Errc::timed_out) attempts.timed_out.insert(node);
    attempts.asked.insert(node);
    if (leaders_[shard.value] == node) leaders_[shard.value] = {};
    health_.bad(node, began, env_.now());
  }

  // A few such nodes are as good as away. Returns false for a majority: then this client's credentials are
  // out of date, which its callers must hear at once. So the node does not become a suspect either.
  bool note_foreign(ShardId shard, NodeId node, const Error& error, Attempts& attempts) {
    attempts.last = error;
    attempts.asked.insert(node);
    attempts.foreign.insert(node);
    if (leaders_[shard.value] == node) leaders_[shard.value] = {};
    return 2 * attempts.foreign.size() <= map_.shards[shard.value].replicas.size();
  }

  void note_not_leader(ShardId shard, NodeId node, NodeId hint, Attempts& attempts) {
    attempts.asked.insert(node);
    if (leaders_[shard.value] == node) leaders_[shard.value] = {};
    // The node was added after the map was fetched.
    if (hint != NodeId{} && map_.find(hint) == nullptr) refresh_in_background();
    // If the hint names a node that has just failed, the hint is older than the failure. If it names a node
    // that was asked in this round, following it would lead in circles.
    if (hint == NodeId{} || health_.is_suspect(hint) || attempts.asked.contains(hint)) return;
    if (map_.find(hint) != nullptr) leaders_[shard.value] = hint;
  }

  // Waits between rounds. The time grows by half each round. So when an election ends, the wait that is still
  // running is short compared with the election.
  Task<void> pause(Attempts& attempts, Instant deadline) {
    const Duration delay = attempts.backoff.next(env_.random());
    co_await env_.executor().sleep_until(std::min(deadline, env_.now() + delay));
    attempts.asked.clear();
  }

  void refresh_in_background() {
    if (refreshing_ || env_.now() - fetched_at_ < kMapAgeMin) return;
    refreshing_ = true;
    scope_.spawn(fetch_map());
  }

  // Returns the nodes that should be up first, then the seeds, then the rest.
  std::vector<std::string> sources() const {
    std::vector<std::string> out;
    const auto add = [&](const std::string& address) {
      if (std::find(out.begin(), out.end(), address) == out.end()) out.push_back(address);
    };
    for (const NodeView& node : map_.nodes)
      if (node.state != NodeState::down && !health_.is_suspect(node.id)) add(node.address);
    for (const std::string& seed : seeds_) add(seed);
    for (const NodeView& node : map_.nodes) add(node.address);
    return out;
  }

  Task<void> fetch_map() {
    auto step = source_ ? ask_source() : ask_nodes();
    const Result<void> fetched = co_await std::move(step).result();
    refresh_error_ = fetched ? std::nullopt : std::optional(fetched.error());
    fetched_at_ = env_.now();
    refreshing_ = false;
    refreshed_.notify_all();
  }

  Task<Result<void>> ask_source() { co_return adopt(co_await source_()); }

  // The first round is quick, so that a silent node does not delay the question to the next one.
  Task<Result<void>> ask_nodes() {
    const Instant began = env_.now();
    const Result<void> quick = co_await ask_in_turn(std::nullopt).result();
    const bool timed_out = !quick && is_retryable(quick.error().code) && env_.now() - began >= kMapTimeout;
    if (!timed_out || !options_.waits_for_first_map || shard_count() != 0) co_return quick;
    const Result<void> slow = co_await ask_in_turn(env_.now() + kSlowMapTimeout).result();
    // The first round's error names all addresses.
    co_return slow || !is_retryable(slow.error().code) ? slow : quick;
  }

  Task<Result<net::TypedReply<ClusterMap>>> ask_node(std::string address, std::optional<Instant> deadline) {
    if (!deadline) return net::call(client_, std::move(address), GetMap{}, kMapTimeout);
    return net::connect_and_call(client_, std::move(address), GetMap{}, *deadline - env_.now());
  }

  // With a deadline, a node may take all the remaining time. Without one, each has kMapTimeout.
  Task<Result<void>> ask_in_turn(std::optional<Instant> deadline) {
    Error last{Errc::unavailable, "no address of any node is known"};
    std::string tried;
    std::vector<std::string> addresses = sources();
    const bool knows_cluster = options_.knows_cluster || shard_count() != 0;
    std::size_t foreign = 0;
    for (std::size_t i = 0; i < addresses.size() && (!deadline || env_.now() < *deadline); ++i) {
      const std::string address = addresses[i];
      auto reply = co_await ask_node(address, deadline).result();
      if (reply && is_from_outsider(reply->message)) {
        for (const NodeView& node : reply->message.nodes)
          if (std::ranges::count(addresses, node.address) == 0) addresses.push_back(node.address);
        reply = fail(Errc::unavailable, address + " is not a member of the cluster");
      }
      Result<void> taken = reply ? adopt(std::move(reply->message)) : fail(std::move(reply.error()));
      if (taken) co_return taken;
      // Another cluster may have reused a few of the addresses.
      if (knows_cluster && net::is_foreign_peer(taken.error()) && 2 * ++foreign <= addresses.size())
        taken = fail(Errc::unavailable, taken.error().text);
      // At the first contact a refusal says more than silence: the cluster file belongs to another cluster. A
      // client that has a map already just waits for it.
      const bool refused = shard_count() == 0 && !is_retryable(last.code);
      if (!refused || !is_retryable(taken.error().code)) last = std::move(taken.error());
      tried += (tried.empty() ? "" : ", ") + address;
    }
    co_return fail(is_retryable(last.code) ? Errc::unavailable : last.code,
                   fmt::format("no node gave the cluster map; asked {}; last: {}", tried, last.to_string()));
  }

  Result<void> adopt(ClusterMap map) {
    for (std::size_t i = 0; i < map.shards.size(); ++i)
      if (map.shards[i].shard.value != i)
        return fail(Errc::corrupt, "a cluster map with shards out of order");
    if (map.shards.empty()) return fail(Errc::corrupt, "a cluster map without shards");
    // The map comes from a server that has not heard of the newest list of nodes yet.
    if (map.nodes_epoch < map_.nodes_epoch) {
      for (std::size_t i = map.nodes.size(); i-- != 0;)
        if (map_.find(map.nodes[i].id) == nullptr) map.take_out(i);
      map.draining = map_.draining;
      map.min_client_level = map_.min_client_level;
      map.strips_bypass_tls = map_.strips_bypass_tls;
      map.leaving = map_.leaving;
      map.maintained = map_.maintained;
      for (const NodeView& known : map_.nodes)
        if (map.find(known.id) == nullptr) map.nodes.push_back(known);
      std::ranges::sort(map.nodes, {}, &NodeView::id);
      map.nodes_epoch = map_.nodes_epoch;
    }
    map_ = std::move(map);
    for (const NodeView& node : map_.nodes) client_.expect(node.address, node.id);
    leaders_.resize(map_.shards.size());
    for (const ShardView& view : map_.shards) {
      NodeId& known = leaders_[view.shard.value];
      const bool is_useless = known == NodeId{} || health_.is_suspect(known) || map_.find(known) == nullptr;
      if (is_useless && !health_.is_suspect(view.leader)) known = view.leader;
    }
    return {};
  }

  runtime::Env& env_;
  runtime::Owner owner_{env_};
  net::Client& client_;
  std::vector<std::string> seeds_;
  MapSource source_;
  RouterOptions options_;
  ClusterMap map_;
  std::vector<NodeId> leaders_;  // index = shard; 0: unknown
  detail::NodeHealth health_;
  std::set<NodeId> probed_;  // nodes with a probe under way
  bool refreshing_ = false;
  Instant fetched_at_{};
  std::optional<Error> refresh_error_;
  runtime::Condition refreshed_;
  runtime::Scope scope_;
};

}  // namespace

std::unique_ptr<Router> Router::create(runtime::Env& env, net::Client& client, std::vector<std::string> seeds,
                                       RouterOptions options) {
  return std::make_unique<RouterImpl>(env, client, std::move(seeds), options);
}

std::unique_ptr<Router> create_follower(runtime::Env& env, net::Client& client, MapSource source,
                                        RouterOptions options) {
  auto router = std::make_unique<RouterImpl>(env, client, std::vector<std::string>(), options);
  router->follow(std::move(source));
  return router;
}

}  // namespace claudefs::cluster
