// Goal: an address is never at two nodes, and soon at another one when its node is lost. Method: the keepers
// of three nodes in a simulated cluster. Their kernels take an address off as late as a real one may. After
// every event it is counted who has it.
#include "app/gateways/floating_address.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>

#include "base/log.h"
#include "base/tests/with_mutant.h"
#include "simulator/stage.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
using runtime::Duration;
using runtime::Instant;

const std::vector<std::string> kFloating = {"10.0.0.100", "10.0.0.101", "10.0.0.102"};

// What the kernel of one node does. It outlives the processes.
class FakeInterfaces final : public runtime::Interfaces {
 public:
  FakeInterfaces(sim::World& world, u32 number)
      : world_(world), lateness_(world.stream(std::to_string(number))) {}
  bool has(const std::string& address) const {
    const auto at = until_.find(address);
    return at != until_.end() && world_.now() < at->second;
  }
  void clear() { until_.clear(); }

  Result<std::string> find(const runtime::NetworkAddress&, const std::string&) override {
    return std::string("eth0");
  }
  Result<std::string> find_holder(const std::string& address) override {
    return std::string(has(address) ? "eth0" : "");
  }
  Result<void> keep(const std::string& address, const std::string&, u32 seconds) override {
    until_[address] = world_.now() + std::chrono::seconds(seconds) +
                      Duration(static_cast<std::int64_t>(lateness_.between(0, 1'000'000'000)));
    return {};
  }
  Result<void> remove(const std::string& address, const std::string&) override {
    until_.erase(address);
    return {};
  }
  Result<void> announce(const std::string&, const std::string&) override { return {}; }
  Result<std::vector<std::string>> peers_of(const std::string&, u16) override { return connected; }
  Result<void> wake_peer(const std::string&, u16, const std::string& peer) override {
    if (std::ranges::count(old, peer) == 0) woken.insert(peer);
    return {};
  }
  Result<std::vector<std::string>> end_connections(const std::string& address, u16) override {
    EXPECT_FALSE(has(address)) << "a client may have connected anew";
    if (!can_end_connections) return fail(Errc::unavailable, "this kernel cannot do that");
    return std::exchange(old, {});
  }

  std::vector<std::string> connected;
  std::vector<std::string> old;  // connections from the last time; the kernel does not reset their peers
  bool can_end_connections = true;
  std::set<std::string> woken;

 private:
  sim::World& world_;
  sim::RandomStream lateness_;
  std::map<std::string, Instant> until_;
};

// `claudefs address` on one node.
struct KeeperProcess {
  KeeperProcess(simulator::Cluster& cluster, simulator::Server& server, FakeInterfaces& interfaces,
                const bool& served)
      : env(*server.machine), stopping(env.executor()), scope(env.executor()) {
    net::Identity identity{cluster.spec().id, NodeId{}, cluster.spec().secret};
    identity.tls = cluster.tls();
    rpc = net::Client::create(env, identity);
    std::vector<std::string> seeds;
    for (const cluster::NodeSpec& node : cluster.spec().nodes) seeds.push_back(node.address);
    router = cluster::Router::create(env, *rpc, seeds, {.attempt_timeout = 700ms, .give_up_after = 1500ms});
    AddressKeeper::Options options;
    for (const std::string& address : kFloating) options.addresses.push_back({address, 24});
    options.host = server.machine->name();
    keeper = std::make_unique<AddressKeeper>(
        AddressKeeper::Parts{
            env, interfaces,
            [this](meta::AskForAddresses question) { return router->call(ShardId{0}, std::move(question)); },
            [&served] { return served; }},
        options);
    scope.spawn(keeper->run(&stopping));
  }

  runtime::Env& env;
  std::unique_ptr<net::Client> rpc;
  std::unique_ptr<cluster::Router> router;
  std::unique_ptr<AddressKeeper> keeper;
  runtime::Event stopping;
  runtime::Scope scope;
};

struct Floating : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    stage.start_servers();
    ASSERT_TRUE(stage.reach("all serve", 1min, [&] { return stage.cluster.all_serve(); }));
    for (u32 i = 0; i < 3; ++i) {
      interfaces.push_back(std::make_unique<FakeInterfaces>(world(), i));
      processes.emplace_back();
      begin(i);
    }
    ASSERT_TRUE(within(20s, [&] { return all_are_somewhere(); })) << "nobody has an address";
  }
  void TearDown() override {
    for (const std::string& error : errors) ADD_FAILURE() << error;
  }
  sim::World& world() { return stage.cluster.world(); }
  simulator::Server& server(u32 i) { return *stage.cluster.servers()[i]; }
  void begin(u32 i) {
    processes[i] = std::make_unique<KeeperProcess>(stage.cluster, server(i), *interfaces[i], served[i]);
  }

  std::vector<u32> holders(const std::string& address) const {
    std::vector<u32> out;
    for (u32 i = 0; i < interfaces.size(); ++i)
      if (interfaces[i]->has(address)) out.push_back(i);
    return out;
  }
  void count_holders() {
    for (const std::string& address : kFloating)
      if (holders(address).size() > 1 && errors.empty())
        errors.push_back(fmt::format("{} is at two nodes at {} ms", address, world().now().ns / 1'000'000));
  }
  bool within(Duration limit, const std::function<bool()>& holds) {
    return world().run_until(
        [&] {
          count_holders();
          return holds();
        },
        limit);
  }
  void pass(Duration time) {
    (void)within(time, [] { return false; });
  }
  bool all_are_somewhere() const {
    return std::ranges::all_of(kFloating, [&](const std::string& one) { return holders(one).size() == 1; });
  }
  std::size_t load(u32 i) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(kFloating, [&](const std::string& one) { return interfaces[i]->has(one); }));
  }
  u32 leader() {
    for (u32 i = 0; i < 3; ++i)
      if (server(i).serves() && server(i).node->service().leads(ShardId{0})) return i;
    return 0;
  }
  // Until another node has what this one had.
  Duration time_to_leave(u32 from) {
    const std::string address =
        *std::ranges::find_if(kFloating, [&](const auto& one) { return interfaces[from]->has(one); });
    const Instant began = world().now();
    EXPECT_TRUE(within(20s, [&] {
      const std::vector<u32> now = holders(address);
      return now.size() == 1 && now[0] != from;
    }));
    return world().now() - began;
  }

  simulator::Stage stage{3, 1, {}};
  std::vector<std::unique_ptr<FakeInterfaces>> interfaces;
  std::array<bool, 3> served{true, true, true};
  std::vector<std::string> errors;
  std::vector<std::unique_ptr<KeeperProcess>> processes;
};

TEST_F(Floating, addresses_are_spread) {
  for (u32 i = 0; i < 3; ++i) EXPECT_EQ(load(i), 1u);
}

// The leader knows who has what, and is lost with one of the holders.
TEST_F(Floating, an_old_holder_lets_go_before_a_new_one_takes_it) {
  for (int round = 0; round < 4; ++round) {
    const u32 lost = leader();
    ASSERT_GE(load(lost), 1u);
    world().isolate(server(lost).machine->name());
    EXPECT_LT(time_to_leave(lost), 9s);
    world().heal();
    pass(130s);  // the addresses are spread again
  }
}

TEST_F(Floating, a_node_that_stands_still_has_no_address) {
  for (u32 i = 0; i < 3; ++i) {
    server(i).machine->pause(20s);
    EXPECT_LT(time_to_leave(i), 9s);
    pass(150s);
  }
}

TEST_F(Floating, an_address_leaves_a_dead_service_at_once) {
  served[1] = false;
  EXPECT_LT(time_to_leave(1), 2s);
  pass(10s);
  EXPECT_EQ(load(1), 0u);
  served[1] = true;
  pass(50s);
  EXPECT_EQ(load(1), 0u) << "it moved without need";
  pass(30s);
  EXPECT_EQ(load(1), 1u) << "one node does the work of two";
}

TEST_F(Floating, who_has_connected_to_a_service_that_hangs_is_woken) {
  interfaces[1]->connected = {"10.0.0.7 812"};
  served[1] = false;
  (void)time_to_leave(1);
  EXPECT_EQ(interfaces[0]->woken.count("10.0.0.7 812") + interfaces[2]->woken.count("10.0.0.7 812"), 1u);
}

TEST_F(Floating, an_old_connection_with_the_same_ports_does_not_keep_a_client_waiting) {
  interfaces[1]->connected = interfaces[0]->old = interfaces[2]->old = {"10.0.0.7 812"};
  served[1] = false;
  (void)time_to_leave(1);
  EXPECT_EQ(interfaces[0]->woken.size() + interfaces[2]->woken.size(), 1u);
}

TEST_F(Floating, whose_old_connection_is_ended_is_woken) {
  interfaces[0]->old = interfaces[2]->old = {"10.0.0.7 812"};
  served[1] = false;
  (void)time_to_leave(1);
  EXPECT_EQ(interfaces[0]->woken.size() + interfaces[2]->woken.size(), 1u);
}

TEST_F(Floating, a_client_is_woken_when_an_old_connection_has_ended_by_itself) {
  interfaces[1]->connected = interfaces[0]->old = interfaces[2]->old = {"10.0.0.7 812"};
  interfaces[0]->can_end_connections = interfaces[2]->can_end_connections = false;
  served[1] = false;
  (void)time_to_leave(1);
  interfaces[1]->connected.clear();
  pass(25s);  // the time of keepalive
  ASSERT_EQ(interfaces[0]->woken.size() + interfaces[2]->woken.size(), 0u);
  interfaces[0]->old = interfaces[2]->old = {};
  pass(6s);
  EXPECT_EQ(interfaces[0]->woken.size() + interfaces[2]->woken.size(), 1u);
}

TEST_F(Floating, a_process_that_ends_passes_its_address_on) {
  processes[2]->stopping.set();
  EXPECT_LT(time_to_leave(2), 2s);
}

TEST_F(Floating, a_killed_process_leaves_nothing_behind) {
  processes[0].reset();
  EXPECT_LT(time_to_leave(0), 8s);
  begin(0);
  EXPECT_TRUE(within(100s, [&] { return load(0) == 1; }));
}

TEST_F(Floating, no_two_nodes_have_one_whatever_happens) {
  sim::RandomStream random = world().stream("harm");
  for (int i = 0; i < 60; ++i) {
    const u32 whom = static_cast<u32>(random.between(0, 2));
    const std::string name = server(whom).machine->name();
    switch (random.between(0, 5)) {
      case 0:
        world().isolate(name);
        break;
      case 1:
        world().block(name, server((whom + 1) % 3).machine->name());
        break;
      case 2:
        server(whom).machine->pause(Duration(static_cast<std::int64_t>(random.between(0, 9'000'000'000))));
        break;
      case 3:
        served[whom] = !served[whom];
        break;
      case 4:
        processes[whom].reset();
        begin(whom);
        break;
      default:
        world().clog(name, server((whom + 1) % 3).machine->name(), 900ms);
    }
    pass(Duration(static_cast<std::int64_t>(random.between(0, 8'000'000'000))));
    if (random.between(0, 2) == 0) world().heal();
  }
  world().heal();
  served = {true, true, true};
  EXPECT_TRUE(within(40s, [&] { return all_are_somewhere(); }));
}

}  // namespace
}  // namespace claudefs::app
