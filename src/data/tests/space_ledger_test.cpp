// Goal: reserved space is available to its writer and to nobody else, until it is released or expires.
#include "data/detail/holder/space_ledger.h"

#include "data/capacity.h"
#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace space_ledger_test {

using namespace std::chrono_literals;
constexpr SpaceLedger::Writer kOne{1, SessionId{7}}, kTwo{2, SessionId{7}};

struct SpaceLedgerTest : ::testing::Test {
  SpaceLedgerTest() { shards.capacity = 16_MiB; }  // 15 MiB for clients
  u64 reserve(SpaceLedger::Writer writer, u64 bytes) {
    return ledger.reserve(writer, {writer.second, bytes, bytes}).bytes;
  }
  sim::World world{1};
  sim::Node& node = world.add_node("a");
  MemoryJournal journal{node};
  MemoryShardStore shards{node};
  SpaceLedger ledger{node, journal, shards};
};

TEST_F(SpaceLedgerTest, OnlyItsWriterUsesAReservation) {
  ASSERT_EQ(reserve(kOne, 15_MiB), 15_MiB);
  EXPECT_EQ(reserve(kTwo, 1), 0u);
  EXPECT_FALSE(ledger.admit_client(kTwo, 1));
  EXPECT_TRUE(ledger.admit_server(1_MiB));
  EXPECT_FALSE(ledger.admit_server(1_MiB + 1));
  EXPECT_TRUE(ledger.admit_client(kOne, 15_MiB));
  const SpaceLedger::InFlight written(ledger, 15_MiB);
  EXPECT_FALSE(ledger.admit_client(kOne, 1));
}

TEST_F(SpaceLedgerTest, AReservationOutlastsARefusalAndEndsByReleaseOrExpiry) {
  ASSERT_EQ(reserve(kOne, 10_MiB), 10_MiB);
  EXPECT_EQ(reserve(kOne, ~u64{0}), 10_MiB);
  reserve(kOne, 0);
  EXPECT_EQ(reserve(kTwo, 10_MiB), 10_MiB);
  world.run_for(ReserveSpace::kLifetime - 2s);
  EXPECT_EQ(reserve(kOne, 10_MiB), 0u);
  world.run_for(4s);
  EXPECT_EQ(reserve(kOne, 10_MiB), 10_MiB);
}

TEST_F(SpaceLedgerTest, ASilentWriterYieldsToABlockedOne) {
  const auto blocked = [this] { return ledger.reserve(kTwo, {kTwo.second, 10_MiB, 10_MiB, true}).bytes; };
  ASSERT_EQ(reserve(kOne, 10_MiB), 10_MiB);
  world.run_for(14s);
  EXPECT_EQ(blocked(), 0u);
  ASSERT_TRUE(ledger.admit_client(kOne, 1));
  world.run_for(14s);
  EXPECT_EQ(blocked(), 0u) << "a write shows that its writer lives";
  world.run_for(2s);
  EXPECT_EQ(blocked(), 10_MiB);
  EXPECT_EQ(ledger.reserved_bytes(), 10_MiB);
}

TEST_F(SpaceLedgerTest, ANodeIsFullOnlyIfNoReservationIsInTheWay) {
  const auto ask = [this](u64 bytes) { return ledger.reserve(kTwo, {kTwo.second, bytes, bytes}); };
  const SpaceLedger::InFlight written(ledger, 12_MiB);
  ASSERT_EQ(reserve(kOne, 2_MiB), 2_MiB);
  EXPECT_TRUE(ask(4_MiB).is_full);
  EXPECT_FALSE(ask(0).is_contended);
  EXPECT_FALSE(ask(2_MiB).is_full);
  EXPECT_TRUE(ask(0).is_contended);
  world.run_for(3s);
  EXPECT_FALSE(ask(0).is_contended);
}

TEST(Capacity, SpaceOnOneNodeAloneDoesNotCount) {
  cluster::ClusterMap map;
  for (u16 i = 1; i <= 3; ++i)
    map.nodes.push_back({NodeId{i}, "", cluster::NodeState::up, {.shard_bytes_max = 1_GiB + 68_MiB}});
  EXPECT_EQ(capacity_of(map).free_bytes, 2_GiB);
  map.nodes[0].stats.shard_bytes = 1_GiB;
  EXPECT_EQ(capacity_of(map).free_bytes, 1_GiB);
  EXPECT_FALSE(is_cluster_full(map));
  map.nodes[1].stats.journal_bytes = 1_GiB;
  EXPECT_EQ(capacity_of(map).free_bytes, 0u);
  EXPECT_TRUE(is_cluster_full(map));
}

}  // namespace space_ledger_test
}  // namespace claudefs::data
