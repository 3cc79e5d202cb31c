// Goal: a shared token never admits more addresses than it is for, and each address stays one client.
// Method: many machines boot and reboot at once, while the leader of shard 0 crashes again and again.
#include "meta/client_admin.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace shared_tokens_test {

using namespace std::chrono_literals;
constexpr u32 kPlaces = 12, kMachines = 30, kBoots = 3;
constexpr meta::TokenHash kToken = {std::byte{1}};

using ClientsByAddress = std::map<std::string, std::set<u64>>;

runtime::Task<void> boot_often(ExtraMachine* at, sim::RandomStream random, std::string address,
                               ClientsByAddress* admitted) {
  const meta::UseSharedToken use{kToken, address, "host"};
  for (u32 boots = 0; boots < kBoots;) {
    co_await at->node->executor().sleep(random.between_times(0s, 6s));
    const auto used = co_await at->mount->router().call(ShardId{0}, use).result();
    if (used) (*admitted)[address].insert(used->client);
    if (!used && used.error().code != Errc::access_denied) continue;
    EXPECT_TRUE(used || !admitted->contains(address)) << address << " has lost its place";
    ++boots;
  }
}

void crash_leaders_until_done(FileRig& rig, const runtime::Scope& machines, sim::RandomStream random) {
  for (int crashes = 0; machines.running() != 0; ++crashes) {
    ASSERT_LT(crashes, 200);
    rig.world.run_for(random.between_times(100ms, 3s));
    for (const auto& server : rig.cluster.servers())
      if (crashes < 6 && server->serves() && server->leads(ShardId{0})) rig.cluster.restart_server(*server);
  }
}

TEST(SharedTokens, TheBoundHoldsWhileLeadersCrash) {
  for (u64 seed = 1; seed <= 4; ++seed) {
    SCOPED_TRACE(seed);
    FileRig rig({.seed = seed, .servers = 3, .clients = 0, .shards = 2});
    const meta::MakeSharedToken make{{kToken, "name=gpu", 0, u64{1} << 40, {"10.1.0.0/24"}, kPlaces}};
    ASSERT_TRUE(rig.call(ShardId{0}, make));
    ClientsByAddress admitted;
    runtime::Scope machines(rig.machines.back().node->executor());
    for (u32 i = 0; i < kMachines; ++i) {
      const std::string address = fmt::format("10.1.{}.{}", i % 3 == 0 ? 1 : 0, i);
      machines.spawn(boot_often(&rig.machines.back(), sim::RandomStream(seed, address), address, &admitted));
    }
    crash_leaders_until_done(rig, machines, sim::RandomStream(seed, "crashes"));
    std::set<u64> clients;
    for (const auto& [address, numbers] : admitted) {
      EXPECT_TRUE(address.starts_with("10.1.0.")) << address;
      EXPECT_EQ(numbers.size(), 1u) << address;
      clients.insert(*numbers.begin());
    }
    EXPECT_EQ(admitted.size(), kPlaces);
    EXPECT_EQ(clients.size(), kPlaces);
    EXPECT_EQ(rig.call(ShardId{0}, meta::ListClients{}).value().clients.size(), kPlaces);
  }
}

}  // namespace shared_tokens_test
}  // namespace claudefs::simulator
