// Goal: the router finds the leader. After an election it finds the next one soon, however the old one
// failed. The membership shows which nodes are up. Method: three simulated nodes with a fake shard service
// whose leader the test chooses.
#include <algorithm>

#include <gtest/gtest.h>

#include "base/tests/with_mutant.h"
#include "cluster/membership.h"
#include "cluster/shard_call.h"
#include "sim/run.h"
#include "store/memory_kv.h"

namespace claudefs::cluster {
namespace {

using runtime::Duration;
using runtime::Instant;
using runtime::Task;
using namespace std::chrono_literals;

struct Put {
  static constexpr u16 kKind = 5;
  struct Reply {
    u64 number = 0;
    u16 by = 0;
    static auto fields(auto& self) { return field_list(self.number, self.by); }
  };
  u64 number = 0;
  static auto fields(auto& self) { return field_list(self.number); }
};

struct Rig;
struct FakeNode {
  FakeNode(Rig& r, sim::Node& e, NodeId self);
  Task<Result<net::TypedReply<ShardReply>>> serve(ShardRequest request);
  Rig& rig;
  sim::Node& env;
  NodeId id;
  net::MethodTable methods;
  std::shared_ptr<NodeList> list;
  std::shared_ptr<AgreedClock> clock;
  std::unique_ptr<net::Client> client;
  std::unique_ptr<Membership> membership;
  std::unique_ptr<net::Server> server;
};

struct Rig {
  using Tls = net::Identity::Tls;
  explicit Rig(u64 seed, u16 size = 3, Tls with = Tls::off) : world(seed), tls(with) {
    spec.id[0] = std::byte{7};
    spec.name = "test";
    spec.secret = "00";
    spec.shards = 4;
    for (u16 i = 1; i <= size; ++i) {
      const std::string name(1, static_cast<char>('a' + i - 1));
      spec.nodes.push_back({NodeId{i}, name + ":7400"});
      world.add_node(name);
    }
    client_node = &world.add_node("client");
    for (u16 i = 1; i <= size; ++i) start(i);
    client = net::Client::create(*client_node, identity({}));
    router = Router::create(*client_node, *client, {"a:7400", "b:7400", "c:7400"}, options);
  }
  ~Rig() {
    router.reset();
    client.reset();
    nodes.clear();
  }
  net::Identity identity(NodeId node) const {
    return {.cluster = spec.id, .node = node, .secret = spec.secret, .tls = tls};
  }
  static std::string name_of(u16 i) { return std::string(1, static_cast<char>('a' + i - 1)); }
  void start(u16 i) { nodes[i] = std::make_unique<FakeNode>(*this, world.node(name_of(i)), NodeId{i}); }
  void crash(u16 i) {
    world.node(name_of(i)).crash();
    nodes[i].reset();
  }

  sim::World world;
  Tls tls;
  ClusterSpec spec;
  std::map<u16, store::MemoryKv> disks;
  RouterOptions options;
  u16 leader = 1;  // 0: an election is under way
  u16 hinted = 1;  // the leader according to the other nodes
  std::map<u16, std::unique_ptr<FakeNode>> nodes;
  std::map<u64, int> applied;
  Errc next_error = Errc::ok;  // the leader's answer to the next request only
  Duration answer_after{};
  sim::Node* client_node;
  std::unique_ptr<net::Client> client;
  std::unique_ptr<Router> router;
};

FakeNode::FakeNode(Rig& r, sim::Node& e, NodeId self) : rig(r), env(e), id(self) {
  methods.on<ShardRequest>([this](ShardRequest m, net::Request) { return serve(std::move(m)); });
  client = net::Client::create(env, rig.identity(id), &methods);
  list = NodeList::open(rig.disks[id.value], rig.spec).value();
  const auto own = [this] {
    Heartbeat beat;
    beat.stats.raw_total = 100u + id.value;
    if (rig.leader == id.value) beat.leads = {ShardId{0}, ShardId{1}, ShardId{2}, ShardId{3}};
    return beat;
  };
  clock = std::make_shared<AgreedClock>(env, rig.spec.nodes.size());
  membership = Membership::start(env, *client, methods, rig.spec, list, clock, id, own);
  server = net::Server::start(env, Rig::name_of(id.value) + ":7400", rig.identity(id), methods).value();
}
Task<Result<net::TypedReply<ShardReply>>> FakeNode::serve(ShardRequest request) {
  ShardReply reply;
  if (rig.leader != id.value) {
    reply.code = Errc::not_leader;
    reply.leader_hint = NodeId{rig.hinted};
    co_return net::TypedReply<ShardReply>{reply, {}};
  }
  if (rig.next_error != Errc::ok) {
    reply.code = std::exchange(rig.next_error, Errc::ok);
    reply.text = "as told";
    co_return net::TypedReply<ShardReply>{reply, {}};
  }
  const Put put = co_await wire::decode<Put>(request.body);
  ++rig.applied[put.number];
  if (rig.answer_after != Duration{}) co_await env.executor().sleep(rig.answer_after);
  Put::Reply answer{put.number, id.value};
  reply.body = wire::encode(answer);
  co_return net::TypedReply<ShardReply>{reply, {}};
}

Result<Put::Reply> put(Rig& rig, u64 number, u16 shard = 2) {
  auto out = sim::run(rig.world, *rig.client_node, rig.router->call(ShardId{shard}, Put{number}));
  EXPECT_TRUE(out.has_value());
  return std::move(*out);
}

TEST(Router, FindsTheLeaderAndRemembersIt) {
  Rig rig(1);
  rig.leader = rig.hinted = 3;
  Result<Put::Reply> first = put(rig, 1);
  ASSERT_TRUE(first.has_value()) << first.error().to_string();
  EXPECT_EQ(first->by, 3);
  EXPECT_EQ(rig.router->shard_count(), 4);
  EXPECT_EQ(rig.router->address_of(NodeId{2}), "b:7400");
  EXPECT_EQ(rig.router->address_of(NodeId{9}), "");
  const u64 calls = rig.client->stats().calls_made;
  EXPECT_TRUE(put(rig, 2).has_value());
  EXPECT_EQ(rig.client->stats().calls_made, calls + 1);
}

struct LargePut : Put {
  std::string content = std::string(500'000, 'x');
  static auto fields(auto& self) { return field_list(self.number, self.content); }
};
TEST(Router, ALargeRequestThatIsSlowIsSentOnce) {
  Rig rig(1);
  rig.answer_after = 7s;
  EXPECT_TRUE(sim::run(rig.world, *rig.client_node, rig.router->call(ShardId{2}, LargePut())).value());
  EXPECT_EQ(rig.applied[0], 1);
}
TEST(Router, RetriesWaitLongerForASlowReply) {
  Rig rig(1);
  rig.answer_after = 7s;
  EXPECT_TRUE(put(rig, 1));
  EXPECT_EQ(rig.applied[1], 3);
}

TEST(Router, GivesTheOperationsOwnErrors) {
  Rig rig(2);
  for (Errc code : {Errc::not_found, Errc::conflict, Errc::quota_exceeded, Errc::fenced}) {
    rig.next_error = code;
    EXPECT_EQ(put(rig, 1).error(), (Error{code, "as told"}));
  }
  for (Errc code : {Errc::unavailable, Errc::overloaded, Errc::timed_out}) {
    rig.next_error = code;
    EXPECT_TRUE(put(rig, 2).has_value()) << claudefs::name_of(code);
  }
  EXPECT_EQ(rig.applied.count(1), 0u);
  EXPECT_EQ(put(rig, 3, 4).error().code, Errc::invalid_argument);
}

// Returns how long a call takes that begins when the leader fails. The next one leads after the time
// `election`.
Duration fail_over(u64 seed, Duration election, const std::function<void(Rig&)>& go) {
  Rig rig(seed);
  rig.leader = rig.hinted = 1;
  EXPECT_TRUE(put(rig, 1).has_value());
  rig.world.run_for(1s);
  const Instant began = rig.world.now();
  go(rig);
  rig.leader = 0;
  rig.world.after(election, [&] { rig.leader = rig.hinted = 2; });
  Result<Put::Reply> next = put(rig, 2);
  EXPECT_TRUE(next.has_value()) << next.error().to_string();
  const Duration took = rig.world.now() - began;
  EXPECT_EQ(rig.applied[2], 1);
  // Calls to other shards of the dead node need not wait again.
  const Instant then = rig.world.now();
  EXPECT_TRUE(put(rig, 3, 0).has_value());
  EXPECT_TRUE(put(rig, 4, 1).has_value());
  EXPECT_LT(rig.world.now() - then, Duration(100ms));
  return took;
}
TEST(Router, FailsOverSoonAfterACrash) {
  for (u64 seed = 10; seed < 40; ++seed) {
    const Duration election = std::chrono::milliseconds(300 + 40 * (seed - 10));
    EXPECT_LT(fail_over(seed, election, [](Rig& rig) { rig.crash(1); }), election + election / 2 + 100ms)
        << seed;
  }
}
TEST(Router, FailsOverWhenTheLeaderFallsSilent) {
  for (u64 seed = 40; seed < 60; ++seed) {
    const Duration took = fail_over(seed, 1s, [](Rig& rig) { rig.world.isolate("a"); });
    EXPECT_LT(took, Duration(3s)) << seed;  // the time-out of one attempt and a little more
  }
}
TEST(Router, FollowsALeaderThatStepsDown) {
  for (u64 seed = 60; seed < 80; ++seed) EXPECT_LT(fail_over(seed, 1ms, [](Rig&) {}), Duration(50ms)) << seed;
}

// The shard has moved since the cluster was made, and the other nodes do not know its new place.
TEST(Router, FindsALeaderThatIsNoneOfTheFirstReplicas) {
  Rig rig(81, 6);
  std::vector<u16> others;
  const std::vector<NodeId> first = replicas_of(founding_nodes(rig.spec).founders(), ShardId{2});
  for (u16 i = 1; i <= 6; ++i)
    if (std::ranges::find(first, NodeId{i}) == first.end()) others.push_back(i);
  ASSERT_EQ(others.size(), 3u);
  rig.hinted = 0;
  rig.leader = others[0];
  rig.world.run_for(2s);
  ASSERT_TRUE(put(rig, 1).has_value());
  // The leader is away for a while, and then leads again.
  rig.world.isolate(Rig::name_of(others[0]));
  rig.world.after(8s, [&] { rig.world.heal(); });
  const Result<Put::Reply> again = put(rig, 2);
  ASSERT_TRUE(again.has_value()) << again.error().to_string();
  EXPECT_EQ(again->by, others[0]);
  ASSERT_TRUE(put(rig, 3, 3).has_value());
  // The leader is gone for good. The call to one shard detects that; the router still takes the node for the
  // leader of the other shard.
  rig.hinted = others[0];
  rig.crash(others[0]);
  rig.leader = others[1];
  ASSERT_TRUE(put(rig, 4, 3).has_value());
  const Instant began = rig.world.now();
  const Result<Put::Reply> next = put(rig, 5);
  ASSERT_TRUE(next.has_value()) << next.error().to_string();
  EXPECT_LT(rig.world.now() - began, Duration(6s));
}

TEST(Router, SaysWhoWasTriedWhenNobodyAnswers) {
  Rig rig(3);
  rig.world.isolate("client");
  auto out = sim::run(rig.world, *rig.client_node, rig.router->refresh());
  ASSERT_TRUE(out.has_value());
  EXPECT_EQ(out->error().code, Errc::unavailable);
  EXPECT_NE(out->error().text.find("a:7400, b:7400, c:7400"), std::string::npos) << out->error().text;
  EXPECT_EQ(put(rig, 1).error().code, Errc::unavailable);
  rig.world.heal();
  EXPECT_TRUE(put(rig, 2).has_value());
}

// A new process asks for its first map. Returns the result and how long it took.
std::pair<Result<void>, Duration> first_refresh(Rig& rig, std::vector<std::string> seeds) {
  const std::unique_ptr<net::Client> client = net::Client::create(*rig.client_node, rig.identity({}));
  const std::unique_ptr<Router> router =
      Router::create(*rig.client_node, *client, std::move(seeds), rig.options);
  const Instant began = rig.world.now();
  const Result<void> done = sim::run(rig.world, *rig.client_node, router->refresh()).value();
  return {done, rig.world.now() - began};
}

TEST(Router, WaitsForASlowHandshakeOnlyIfAsked) {
  for (const bool waits : {false, true}) {
    Rig rig(5, 3, Rig::Tls::required);
    rig.options.waits_for_first_map = waits;
    rig.world.node("a").pause(3s);
    EXPECT_EQ(first_refresh(rig, {"a:7400"}).first.has_value(), waits);
  }
}

TEST(Router, PrefersAQuickNodeToASlowHandshake) {
  Rig rig(6);
  rig.options.waits_for_first_map = true;
  rig.world.node("a").pause(4s);
  const auto [done, took] = first_refresh(rig, {"a:7400", "b:7400"});
  EXPECT_TRUE(done.has_value());
  EXPECT_LT(took, Duration(1500ms));
}

TEST(Router, LimitsTheWaitForTheFirstMap) {
  Rig rig(7);
  rig.options.waits_for_first_map = true;
  const auto [refused, at_once] = first_refresh(rig, {"a:7401"});
  EXPECT_FALSE(refused.has_value());
  EXPECT_LT(at_once, Duration(500ms));
  rig.world.isolate("client");
  const auto [silent, took] = first_refresh(rig, {"a:7400", "b:7400", "c:7400"});
  ASSERT_FALSE(silent.has_value());
  EXPECT_TRUE(silent.error().text.contains("a:7400, b:7400, c:7400")) << silent.error().text;
  EXPECT_LT(took, Duration(8500ms));
}

TEST(Router, GivesUpAtItsDeadline) {
  Rig rig(4);
  EXPECT_TRUE(put(rig, 1).has_value());
  rig.leader = rig.hinted = 0;
  const Instant began = rig.world.now();
  const Error error = put(rig, 2).error();
  EXPECT_EQ(error.code, Errc::unavailable);
  EXPECT_NE(error.text.find("shard 2"), std::string::npos) << error.text;
  EXPECT_NEAR(static_cast<double>((rig.world.now() - began).count()), 60e9, 2e9);
}

TEST(Membership, SeesWhoIsThere) {
  Rig rig(5);
  rig.leader = 2;
  rig.world.run_for(2s);
  for (u16 i = 1; i <= 3; ++i) {
    const ClusterMap map = rig.nodes[i]->membership->map();
    EXPECT_EQ(map.up().size(), 3u);
    EXPECT_EQ(map.find(NodeId{3})->stats.raw_total, 103u);
    EXPECT_EQ(map.shards[1].leader, NodeId{2});
    EXPECT_EQ(map.shards[1].replicas.size(), 3u);
  }
  rig.crash(2);
  rig.leader = 3;
  rig.world.run_for(4s);
  for (u16 i : {1, 3}) {
    const ClusterMap map = rig.nodes[i]->membership->map();
    EXPECT_EQ(map.find(NodeId{2})->state, NodeState::down);
    EXPECT_FALSE(rig.nodes[i]->membership->is_up(NodeId{2}));
    EXPECT_EQ(map.up(), (std::vector<NodeId>{NodeId{1}, NodeId{3}}));
    EXPECT_EQ(map.shards[1].leader, NodeId{3});
  }
  rig.world.node("b").restart();
  rig.start(2);
  EXPECT_EQ(rig.nodes[2]->membership->map().find(NodeId{1})->state, NodeState::unknown);
  rig.world.run_for(5s);
  EXPECT_TRUE(rig.nodes[1]->membership->is_up(NodeId{2}));
  EXPECT_TRUE(rig.nodes[2]->membership->is_up(NodeId{1}));
}

// --- the list of nodes grows ---

// Tells a node the new map, as the leader of shard 0 tells the node on which it runs.
void tell(Rig& rig, u16 node, NodeMap map) {
  const auto told =
      sim::run(rig.world, rig.world.node(Rig::name_of(node)), rig.nodes[node]->list->learn(std::move(map)));
  EXPECT_TRUE(told.has_value() && told->has_value());
}
NodeMap with_fourth(const Rig& rig, bool joined) {
  NodeMap map = founding_nodes(rig.spec);
  map.epoch = joined ? 2 : 1;
  map.nodes.push_back({NodeId{4}, "d:7400", "rack 2", false, joined});
  return map;
}

TEST(Membership, TrashGivesWayToShardsAndNotToOtherPrograms) {
  ClusterMap map;
  NodeView node{NodeId{1}, "a:7400", NodeState::up, {}};
  node.stats.shard_bytes = 10_GiB;
  node.stats.shard_bytes_max = 10_GiB;  // other programs have taken the rest
  map.nodes.push_back(node);
  map.shard_bytes_allowed = {100_GiB};
  EXPECT_FALSE(map.is_filled_by_shards());
  map.nodes[0].stats.shard_bytes = 90_GiB;
  EXPECT_TRUE(map.is_filled_by_shards());
  map.nodes[0].state = NodeState::down;
  EXPECT_FALSE(map.is_filled_by_shards());
  map.nodes[0] = node;
  map.shard_bytes_allowed.clear();  // an older node answers
  EXPECT_TRUE(map.is_filled_by_shards());
}

TEST(Membership, EveryoneLearnsOfANewNode) {
  Rig rig(6);
  rig.world.add_node("d");
  rig.world.run_for(2s);
  tell(rig, 2, with_fourth(rig, false));
  rig.world.run_for(2s);
  for (u16 i = 1; i <= 3; ++i) {
    const ClusterMap map = rig.nodes[i]->membership->map();
    EXPECT_EQ(map.nodes_epoch, 1u) << i;
    EXPECT_EQ(map.nodes.size(), 3u);  // a node that has not joined does not count
    ASSERT_EQ(map.awaited.size(), 1u);
    EXPECT_EQ(map.awaited[0].address, "d:7400");
    EXPECT_FALSE(rig.nodes[i]->membership->is_up(NodeId{4}));
  }
  // The new node joins with the original cluster file. The others tell it what it does not know yet.
  rig.start(4);
  rig.world.run_for(2s);
  EXPECT_EQ(rig.nodes[4]->list->map(), with_fourth(rig, false));
  EXPECT_TRUE(rig.nodes[1]->membership->is_up(NodeId{4}));
  tell(rig, 1, with_fourth(rig, true));
  rig.world.run_for(2s);
  for (u16 i = 1; i <= 4; ++i) EXPECT_EQ(rig.nodes[i]->membership->map().up().size(), 4u) << i;
  // A node that was away gets the map too, even from a node whose address it does not know.
  rig.crash(3);
  rig.disks[3] = {};
  rig.crash(1);
  rig.crash(2);
  rig.world.node("c").restart();
  rig.start(3);
  rig.world.run_for(3s);
  EXPECT_EQ(rig.nodes[3]->list->map(), with_fourth(rig, true));
  EXPECT_EQ(rig.nodes[3]->membership->map().up(), (std::vector<NodeId>{NodeId{3}, NodeId{4}}));
}
TEST(Membership, RemembersTheNodesOverARestart) {
  Rig rig(7);
  rig.world.run_for(1s);
  tell(rig, 1, with_fourth(rig, true));
  rig.world.run_for(2s);
  for (u16 i = 1; i <= 3; ++i) rig.crash(i);
  // An operator changes the address of one node and adds another one, although only the cluster itself may
  // add nodes.
  rig.spec.nodes[1].address = "b:7401";
  rig.spec.nodes.push_back({NodeId{5}, "e:7400"});
  rig.world.node("a").restart();
  rig.start(1);
  const NodeList& list = *rig.nodes[1]->list;
  EXPECT_EQ(list.map().epoch, 2u);
  EXPECT_EQ(list.address_of(NodeId{2}), "b:7401");
  EXPECT_EQ(list.address_of(NodeId{4}), "d:7400");
  EXPECT_EQ(list.map().find(NodeId{5}), nullptr);
  EXPECT_EQ(list.map().founders(), (std::vector<NodeId>{NodeId{1}, NodeId{2}, NodeId{3}}));
}
TEST(Router, LearnsOfNewNodesAndKeepsThem) {
  Rig rig(8);
  EXPECT_TRUE(put(rig, 1).has_value());
  rig.world.add_node("d");
  rig.start(4);
  for (u16 i = 1; i <= 4; ++i) tell(rig, i, with_fourth(rig, true));
  rig.world.run_for(2s);
  // The others name a leader that the router does not know yet.
  rig.leader = rig.hinted = 4;
  const Result<Put::Reply> moved = put(rig, 2);
  ASSERT_TRUE(moved.has_value()) << moved.error().to_string();
  EXPECT_EQ(moved->by, 4);
  EXPECT_EQ(rig.router->map().nodes_epoch, 2u);
}

TEST(Router, TakesNoMapFromARemovedNode) {
  Rig rig(1);
  NodeMap without_first = founding_nodes(rig.spec);
  without_first.take_off(NodeId{1});
  without_first.epoch = 1;
  tell(rig, 2, without_first);
  rig.world.run_for(5s);
  const std::unique_ptr<net::Client> client = net::Client::create(*rig.client_node, rig.identity({}));
  const auto up_by = [&](std::vector<std::string> seeds) {
    const auto router = Router::create(*rig.client_node, *client, std::move(seeds), rig.options);
    EXPECT_TRUE(sim::run(rig.world, *rig.client_node, router->refresh())->has_value());
    return router->map().up();
  };
  EXPECT_EQ(up_by({"a:7400", "b:7400"}), (std::vector{NodeId{2}, NodeId{3}}));

  // An older release answers with what it sees.
  net::MethodTable methods;
  const auto answer = [](ClusterMap map) -> Task<Result<net::TypedReply<ClusterMap>>> {
    co_return net::TypedReply<ClusterMap>{std::move(map), {}};
  };
  methods.on<GetMap>([&](GetMap, const net::Request&) { return answer(rig.nodes[1]->membership->map()); });
  const auto older = net::Server::start(rig.world.node("a"), "a:7401", rig.identity(NodeId{1}), methods);
  EXPECT_EQ(up_by({"a:7401"}), (std::vector{NodeId{2}, NodeId{3}}));
}

TEST(Router, NamesAnotherClusterThoughOthersAreSilent) {
  Rig rig(1);
  net::Identity other = rig.identity({});
  other.cluster[0] = std::byte{9};
  rig.crash(2);
  rig.crash(3);
  const std::unique_ptr<net::Client> client = net::Client::create(*rig.client_node, other);
  const std::unique_ptr<Router> router =
      Router::create(*rig.client_node, *client, {"a:7400", "b:7400", "c:7400"}, rig.options);
  const auto out = sim::run(rig.world, *rig.client_node, router->refresh());
  ASSERT_TRUE(out.has_value());
  EXPECT_EQ(out->error().code, Errc::wrong_cluster);
  EXPECT_NE(out->error().text.find("process of 07"), std::string::npos) << out->error().text;
}

void reuse_address(Rig& rig, u16 node) {
  rig.crash(node);
  rig.world.node(Rig::name_of(node)).restart();
  const std::string secret = std::exchange(rig.spec.secret, "ff");
  rig.start(node);
  rig.spec.secret = secret;
  rig.world.run_for(1s);  // the old connections end
}

TEST(Router, AvoidsAnAddressThatAnotherClusterHasReused) {
  Rig rig(1, 3, Rig::Tls::required);
  ASSERT_TRUE(put(rig, 1));
  reuse_address(rig, 1);
  rig.leader = rig.hinted = 2;
  const auto reply = put(rig, 2);
  ASSERT_TRUE(reply) << reply.error().to_string();
  EXPECT_EQ(reply->by, 2);
  reuse_address(rig, 2);
  reuse_address(rig, 3);
  EXPECT_EQ(put(rig, 3).error().code, Errc::access_denied);
}

TEST(Router, WaitsForAKnownClusterUnlessMostAddressesAreForeign) {
  Rig rig(1, 3, Rig::Tls::required);
  rig.options.knows_cluster = true;
  const std::unique_ptr<Router> router =
      Router::create(*rig.client_node, *rig.client, {"a:7400", "b:7400", "c:7400"}, rig.options);
  const auto refresh = [&] { return sim::run(rig.world, *rig.client_node, router->refresh())->error().code; };
  reuse_address(rig, 1);
  reuse_address(rig, 2);
  rig.crash(3);
  EXPECT_EQ(refresh(), Errc::access_denied);
  rig.crash(2);
  rig.world.run_for(10s);  // connections remember a refusal
  EXPECT_EQ(refresh(), Errc::unavailable);
}

// This happens in the middle of an upgrade.
TEST(Membership, ANodeThatDoesNotSayWhatTimeItIsCountsAsOneThatAgrees) {
  Rig rig(1, 2);
  rig.crash(2);
  sim::Node& other = rig.world.node("b");
  other.restart();
  net::MethodTable methods;
  methods.on<Heartbeat>([](Heartbeat, net::Request) -> Task<Result<net::TypedReply<HeartbeatReply>>> {
    co_return net::TypedReply<HeartbeatReply>{};
  });
  const auto server = net::Server::start(other, "b:7400", rig.identity(NodeId{2}), methods).value();
  sim::Node& machine = rig.world.node("a");
  AgreedClock& clock = *rig.nodes[1]->clock;
  clock.resume_from({machine.wall_now().ns - Duration(60h).count()});
  EXPECT_LT(clock.now(), machine.wall_now());
  rig.world.run_for(3s);
  EXPECT_EQ(clock.now(), machine.wall_now());
}

}  // namespace
}  // namespace claudefs::cluster
