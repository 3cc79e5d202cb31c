// Goal: every request reaches the reactor that serves it, whichever connection it takes.
// Method: a server on four reactors, in the simulated world, and on real threads with TLS.
#include <numeric>

#include "base/tests/with_mutant.h"
#include "net/detail/peer.h"
#include "net/detail/server_group.h"
#include "net/tests/reactor_servers.h"
#include "net/transfer.h"
#include "runtime/reactor.h"
#include "runtime/trace.h"
#include "sim/fabric.h"
#include "sim/run.h"

namespace claudefs::net::test {
namespace {

Task<std::string> ask_where(Client& client, const std::string& address, u16 method, int partition = 0) {
  return reactor_in(client.call(address, method, where_body(partition), {}, 30s));
}

// Which reactors serve partitions 0 to 4.
Task<std::string> visit_partitions(Client* client, std::string address, u16 method) {
  std::string out;
  for (u8 partition = 0; partition < 5; ++partition)
    out += co_await ask_where(to_partition(*client, {partition}), address, method, partition);
  co_return out;
}

// The same, once calls have made each reactor worth a connection, or after a minute of them.
Task<std::string> visit_when_busy(runtime::Env* env, Client* client, std::string address,
                                  std::string wanted) {
  std::string seen;
  for (const runtime::Instant end = env->now() + 60s; seen != wanted && env->now() < end;) {
    seen = co_await visit_partitions(client, address, kEverywhere);
    co_await env->executor().sleep(1ms);
  }
  co_return seen;
}

Task<Result<std::string>> call_back(ReactorServers::Part* part) {
  const std::shared_ptr<Channel> channel = part->caller.lock();
  if (!channel) co_return "no channel";
  const Reply reply = co_await channel->call(Echo::kMethod, wire::encode(Echo{"back"}), {}, 30s);
  co_return wire::decode<Echo::Reply>(reply.body).value().text;
}

Task<void> check_delivery(ReactorServers* servers, Client* client) {
  const std::string& address = servers->address;
  EXPECT_EQ(co_await visit_when_busy(&servers->env, client, address, "01231"), "01231");
  servers->parts[2]->served.clear();
  EXPECT_EQ(reactors_at(*client, address), 4U);
  EXPECT_EQ(co_await visit_partitions(client, address, kOnlyMain), "00000");
  EXPECT_EQ(co_await ask_where(*client, address, kEverywhere), "0");
  EXPECT_EQ(co_await ask_where(to_partition(*client, {1}), address, kRouted, 3), "3");
  EXPECT_TRUE((co_await ask_where(to_partition(*client, {1}), address, 99)).contains("not known"));

  for (int sequence = 1; sequence <= 100; ++sequence)
    EXPECT_TRUE(co_await client->send(address, kRouted, where_body(2, sequence), 30s));
  EXPECT_EQ(co_await reactor_in(client->call(address, kRouted, where_body(2, 101), {}, 30s)), "2");
  EXPECT_EQ(servers->parts[2]->served.size(), 101U);
  EXPECT_TRUE(std::ranges::is_sorted(servers->parts[2]->served));
  EXPECT_EQ(co_await servers->on(2, call_back(servers->parts[2].get())), "back");
}

TEST(Dispatch, WorksOnRealReactors) {
  const auto reactor = runtime::Reactor::create({.reactors = 4}).value();
  const auto scenario = [](runtime::Env* env) -> Task<void> {
    Identity server = identity(7), caller = identity(0);
    server.tls = caller.tls = Identity::Tls::required;
    ReactorServers servers(*env, server);
    EXPECT_TRUE(co_await servers.start("127.0.0.1:0"));
    const Service own(*env);
    const auto client = Client::create(*env, caller, &own.methods);
    co_await check_delivery(&servers, client.get());
    EXPECT_EQ(connections_of(*servers.parts[0]->server).size(), 4U);
    EXPECT_TRUE(co_await servers.stop());
  };
  reactor->run(scenario(&reactor->env()));
}

struct EchoTransfer {
  static constexpr u16 kMethod = Echo::kMethod;
  using Reply = Echo::Reply;
  std::string text;
  static u64 bulk_bytes(const Buffer& payload) { return payload.size(); }
  static auto fields(auto& self) { return field_list(self.text); }
};

struct SimulatedDispatch : ::testing::Test {
  SimulatedDispatch() { start(4); }
  void start(unsigned reactors) {
    far.set_reactors(reactors);
    servers.emplace(far, self);
    EXPECT_TRUE(sim::run(world, far, servers->start("far:1")).value());
  }
  void restart(unsigned reactors) {
    far.crash();
    servers.reset();
    far.restart();
    start(reactors);
  }
  template <class T>
  T run(Task<T> task) {
    return sim::run(world, near, std::move(task)).value();
  }
  std::string when_busy(std::string wanted) {
    return run(visit_when_busy(&near, client.get(), "far:1", wanted));
  }
  std::size_t connections() const { return servers->parts[0]->server->connections(); }

  sim::World world{1};
  sim::Node& near = world.add_node("near");
  sim::Node& far = world.add_node("far");
  Identity self = identity(7);
  std::optional<ReactorServers> servers;
  Service own{near};
  std::unique_ptr<Client> client = Client::create(near, identity(0), &own.methods);
};

TEST_F(SimulatedDispatch, ANodeReachesItsOwnReactorsWithoutASocket) {
  const auto itself = Client::create(far, self);
  itself->expect("far:1", self.node);
  itself->call_self_by(*servers->parts[0]->server);
  EXPECT_TRUE(sim::run(world, far, check_delivery(&*servers, itself.get())));
  EXPECT_EQ(connections(), 0U);
}

TEST_F(SimulatedDispatch, AForwardedChannelLastsAsLongAsItsConnection) {
  EXPECT_EQ(run(ask_where(*client, "far:1", kRouted, 2)), "2");
  const std::weak_ptr<Channel> first = servers->parts[2]->caller;
  EXPECT_EQ(run(ask_where(*client, "far:1", kRouted, 2)), "2");
  ASSERT_FALSE(first.expired());
  EXPECT_EQ(first.lock(), servers->parts[2]->caller.lock());
  client.reset();
  world.run_for(1s);
  EXPECT_TRUE(first.expired());
}

TEST_F(SimulatedDispatch, ConnectionsOpenLazilyAndCloseWhenIdle) {
  EXPECT_EQ(run(ask_where(to_partition(*client, {2}), "far:1", kEverywhere)), "2");
  EXPECT_EQ(connections(), 1U);
  EXPECT_EQ(run(visit_partitions(client.get(), "far:1", kRouted)), "01231");
  EXPECT_EQ(connections(), 1U) << "a few calls are not worth a handshake";
  EXPECT_EQ(when_busy("01231"), "01231");
  EXPECT_EQ(connections(), 4U);
  world.run_for(130s);
  EXPECT_EQ(connections(), 1U);
  EXPECT_EQ(when_busy("01231"), "01231");
}

Task<Result<void>> visit_all_partitions(Client* client) {
  for (int round = 0; round < 300; ++round)
    for (u8 partition = 0; partition < 16; ++partition)
      co_await to_partition(*client, {partition}).call("far:1", kRouted, where_body(partition), {}, 30s);
  co_return Result<void>();
}

TEST_F(SimulatedDispatch, ACrowdedServerGetsFewConnections) {
  restart(16);
  servers->group->crowded_from = 1;
  EXPECT_TRUE(run(visit_all_partitions(client.get())));
  EXPECT_EQ(connections(), 7U) << "one for each reactor otherwise";
}

TEST_F(SimulatedDispatch, InALargeClusterABusyPartitionTakesThePlaceOfAnother) {
  restart(16);
  for (u16 node = 1; node <= 12; ++node) client->expect(fmt::format("other{}:1", node), NodeId{node});
  EXPECT_TRUE(run(visit_all_partitions(client.get())));
  EXPECT_EQ(connections(), 4U);
  std::string served;
  for (int i = 0; i < 1100; ++i) served = run(ask_where(to_partition(*client, {9}), "far:1", kEverywhere));
  EXPECT_EQ(served, "9");
  world.run_for(10min);
  EXPECT_EQ(connections(), 4U);
  EXPECT_EQ(client->stats().connections_made, 5U);
}

TEST_F(SimulatedDispatch, ARestartWithAnotherCountIsFollowed) {
  for (const auto& [count, expected] :
       {std::pair{4U, "01231"}, {3U, "01212"}, {2U, "00000"}, {5U, "01234"}}) {
    restart(count);
    world.run_for(30s);
    (void)run(visit_partitions(client.get(), "far:1", kRouted));  // finds the old connections dead
    EXPECT_EQ(when_busy(expected), expected);
  }
}

TEST_F(SimulatedDispatch, ABlockedReactorDelaysNoOther) {
  EXPECT_EQ(when_busy("01231"), "01231");
  far.block_reactor(0, 60s);
  far.block_reactor(2, 60s);
  const runtime::Instant began = world.now();
  EXPECT_EQ(run(ask_where(to_partition(*client, {3}), "far:1", kRouted, 3)), "3");
  EXPECT_LT(world.now() - began, 1s);
}

TEST_F(SimulatedDispatch, ACallThatABlockedReactorDoesNotForwardSucceedsWhenRepeated) {
  EXPECT_EQ(run(ask_where(to_partition(*client, {2}), "far:1", kRouted, 2)), "2");
  far.block_reactor(2, 60s);
  const auto ask = [this] {
    return run(reactor_in(to_partition(*client, {3}).call("far:1", kRouted, where_body(3), {}, 1s)));
  };
  EXPECT_TRUE(ask().contains("timed_out"));
  world.run_for(100ms);
  EXPECT_EQ(ask(), "3");
}

Task<Result<void>> echo_transfer(Client* caller, std::size_t bytes) {
  co_await transfer(*caller, "far:1", EchoTransfer(), 5s, pattern(bytes));
  co_return Result<void>();
}

TEST_F(SimulatedDispatch, LargeTransfersSpreadOverTheFurtherReactors) {
  std::vector<std::unique_ptr<Client>> clients;
  while (clients.size() < 3) clients.push_back(Client::create(near, identity(0)));
  for (int round = 0; round < 12; ++round, world.run_for(100ms)) {
    if (round == 2)
      for (const auto& part : servers->parts) part->service.begun = 0;
    for (const auto& each : clients) EXPECT_TRUE(run(echo_transfer(each.get(), kBulkBytes)));
  }
  for (unsigned index = 0; index < 4; ++index)
    EXPECT_EQ(servers->parts[index]->service.begun, index == 0 ? 0U : 10U);
}

TEST_F(SimulatedDispatch, AnIdleBulkConnectionStaysWithSmallBuffers) {
  Identity caller = identity(0);
  self.tls = caller.tls = Identity::Tls::required;
  restart(4);
  client = Client::create(near, caller);
  const auto send = [this] {
    return run(client->call_bulk("far:1", kEverywhere, where_body(0), pattern(1_MiB), 5s));
  };
  for (int round = 0; round < 3; ++round, world.run_for(1s)) ASSERT_TRUE(send());
  const auto own = detail::find_peer(*client, "far:1")->for_large_transfer(1);
  const auto theirs = std::dynamic_pointer_cast<detail::Connection>(servers->parts[1]->caller.lock());
  ASSERT_TRUE(own->is_bulk() && theirs != nullptr);
  EXPECT_GT(std::min(own->buffer_bytes(), theirs->buffer_bytes()), 200_KiB);
  world.run_for(1h);
  EXPECT_LE(std::max(own->buffer_bytes(), theirs->buffer_bytes()), 8_KiB);
  EXPECT_TRUE(send().value().payload == pattern(1_MiB));
  EXPECT_EQ(client->stats().connections_made, 2U);
}

struct SeveralAddresses : SimulatedDispatch {
  SeveralAddresses() { client->expect("far:1", self.node); }
  void add(const std::string& address) { ASSERT_TRUE(add_address(*servers->parts[0]->server, address)); }
  static Task<void> send(Client* caller) { EXPECT_TRUE(co_await echo_transfer(caller, kBulkBytes)); }
  static Task<void> burst(runtime::Env* env, Client* caller) {
    runtime::Scope scope(env->executor());
    for (int i = 0; i < 8; ++i) scope.spawn(send(caller));
    co_await scope.join();
  }
  // Of the bulk connections.
  std::multiset<std::string> addresses_in_use() {
    for (int round = 0; round < 10; ++round, world.run_for(1s))
      EXPECT_TRUE(sim::run(world, near, burst(&near, client.get())));
    std::multiset<std::string> out;
    for (int i = 0; i < 3; ++i)
      out.insert(detail::find_peer(*client, "far:1")->for_large_transfer(3)->peer_address());
    return out;
  }
};

TEST_F(SeveralAddresses, EachTakesABulkConnection) {
  add("far:2");
  add("far:3");
  EXPECT_EQ(addresses_in_use(), (std::multiset<std::string>{"far:1", "far:2", "far:3"}));
}

TEST_F(SeveralAddresses, OneThatLeadsToAnotherMachineIsLeftOut) {
  // As for a client whose own network has the same private addresses.
  const Service stranger(near);
  const auto other = Server::start(near, "near:2", identity(8), stranger.methods).value();
  add("localhost:2");
  EXPECT_EQ(addresses_in_use(), (std::multiset<std::string>{"far:1", "far:1", "far:1"}));
  EXPECT_EQ(stranger.begun, 0U);
}

TEST(ConnectionPlans, GiveEachNodeOfALargeClusterSixConnectionsOnEvenlyLoadedReactors) {
  for (const unsigned reactors : {3U, 4U, 16U, 64U}) {
    std::vector<unsigned> further(reactors - 1);
    std::iota(further.begin(), further.end(), 1U);
    std::vector<detail::ConnectionPlan> plans(reactors);
    for (unsigned own = 0; own < reactors; ++own) {
      plans[own].set_siblings(further, own);
      for (u16 node = 1; node <= 12; ++node) plans[own].add_node(NodeId{node});
    }
    std::vector<unsigned> bulk(reactors);
    for (NodeId node{1}; node.value <= 12; ++node.value) {
      unsigned connections = 1;
      for (unsigned own = 0; own < reactors; ++own) {
        connections += plans[own].max_for_calls(node) + plans[own].max_for_transfers(node);
        bulk[own] += plans[own].max_for_transfers(node);
        EXPECT_NE(plans[plans[own].carrier_of_calls(node)].max_for_calls(node), 0U);
        EXPECT_NE(plans[plans[own].carrier_of_transfer(node)].max_for_transfers(node), 0U);
      }
      EXPECT_LE(connections, 6U);
    }
    const auto [least, most] = std::minmax_element(bulk.begin() + 1, bulk.end());
    EXPECT_LE(*most - *least, 1U);
  }
}

TEST_F(SimulatedDispatch, SmallTransfersShareTheConnectionsForCalls) {
  for (int round = 0; round < 300; ++round) EXPECT_TRUE(run(echo_transfer(client.get(), 4_KiB)));
  EXPECT_EQ(connections(), 2U);
  EXPECT_EQ(when_busy("01231"), "01231");
  for (const auto& part : servers->parts) part->service.begun = 0;
  for (int round = 0; round < 30; ++round) EXPECT_TRUE(run(echo_transfer(client.get(), 4_KiB)));
  for (unsigned index = 0; index < 4; ++index)
    EXPECT_EQ(servers->parts[index]->service.begun, index == 0 ? 0U : 10U);
  EXPECT_EQ(connections(), 4U);
}

TEST_F(SimulatedDispatch, AFurtherReactorNeedsOneConnectionForSmallTransfers) {
  near.set_reactors(2);
  runtime::IoReactor& second = *runtime::reactors_of(near).at(1);
  const auto sibling = factory_of(*client)->create(second.env());
  for (int round = 0; round < 300; ++round) EXPECT_TRUE(run(second.run(echo_transfer(sibling.get(), 4_KiB))));
  EXPECT_EQ(connections(), 1U);
  EXPECT_EQ(servers->parts[0]->service.begun, 0U);
}

TEST_F(SimulatedDispatch, RdmaRunsBetweenFurtherReactors) {
  EXPECT_TRUE(sim::run(world, far, servers->stop()).value());
  const auto fabric = std::make_shared<sim::FabricSwitch>();
  for (sim::Node* node : {&near, &far}) sim::attach_fabric(*node, fabric);
  start(4);
  near.set_reactors(2);
  runtime::IoReactor& second = *runtime::reactors_of(near).at(1);
  const auto sibling = factory_of(*client)->create(second.env());
  const auto send = [](Client* caller) -> Task<Result<void>> {
    co_await transfer(*caller, "far:1", EchoTransfer(), 5s, pattern(100'000));
    co_return Result<void>();
  };
  for (int round = 0; round < 4; ++round, world.run_for(1s))
    EXPECT_TRUE(run(second.run(send(sibling.get()))));
  const u64 before = runtime::transport_of(far).received_bytes;
  servers->parts[0]->service.begun = 0;
  EXPECT_TRUE(run(second.run(send(sibling.get()))));
  EXPECT_EQ(runtime::transport_of(far).received_bytes - before, 100'000U);
  EXPECT_EQ(runtime::transport_of(near).links, 1U);
  EXPECT_EQ(servers->parts[0]->service.begun, 0U);
}

TEST_F(SimulatedDispatch, ATraceFollowsAForwardedRequest) {
  const auto trace = std::make_shared<runtime::Trace>(near.executor(), 1, nullptr);
  const auto traced = [](Client* caller, std::shared_ptr<runtime::Trace> into) -> Task<std::string> {
    const runtime::Span span("test", std::move(into));
    co_return co_await ask_where(*caller, "far:1", kRouted, 2);
  };
  EXPECT_EQ(run(traced(client.get(), trace)), "2");
  std::string names;
  for (const runtime::SpanRecord& span : trace->record.spans) names += span.name + " ";
  EXPECT_EQ(names, "test rpc serve forward serve ");
}

TEST_F(SimulatedDispatch, RenewalRevocationAndRightsHoldOnEveryReactor) {
  const Authority authority = Authority::of(self.cluster, self.secret);
  const auto issue = [&](u64 number) {
    Credentials out{.certificate = {}, .key = make_key(), .authority = authority.certificate()};
    const Subject subject{.kind = Subject::Kind::client, .node = {}, .client = number, .rights = {}};
    out.certificate =
        authority.issue(public_key_of(out.key).value(), subject, {{0}, {INT64_MAX / 2}}).value();
    return out;
  };
  u64 revoked = 0;
  self.tls = Identity::Tls::required;
  self.is_revoked = [&](const Subject& subject) { return subject.client == revoked; };
  EXPECT_TRUE(sim::run(world, far, servers->stop()).value());
  start(4);
  Identity enrolled = identity(0, "");
  enrolled.tls = Identity::Tls::required;
  enrolled.enrolled = std::make_shared<const Credentials>(issue(1));
  near.set_reactors(2);
  client = Client::create(near, enrolled);
  runtime::IoReactor& second = *runtime::reactors_of(near).at(1);
  const auto sibling = factory_of(*client)->create(second.env());
  const auto ask = [&](u16 method, int partition) {
    return run(reactor_in(second.run([](Client* caller, u16 m, int p) -> Task<Result<Reply>> {
      co_return co_await to_partition(*caller, {2}).call("far:1", m, where_body(p), {}, 5s).result();
    }(sibling.get(), method, partition))));
  };
  EXPECT_EQ(ask(kEverywhere, 0), "2");
  EXPECT_TRUE(ask(kRouted, 3).contains("may not call"));
  EXPECT_TRUE(ask(kOnlyMain, 0).contains("may not call"));
  revoked = 1;
  EXPECT_NE(ask(kEverywhere, 0), "2");
  EXPECT_TRUE(client->renew(issue(2)));
  world.run_for(5s);
  EXPECT_EQ(ask(kEverywhere, 0), "2");
}

}  // namespace
}  // namespace claudefs::net::test
