// Goal: the plan makes all nodes equally full, as far as this is possible with the shards of each segment on
// different nodes.
#include <gtest/gtest.h>

#include "data/detail/space/balance_plan.h"
#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace balance_test {

using Amounts = std::map<NodeId, u64>;
constexpr NodeId kA{1}, kB{2}, kC{3}, kD{4};

TEST(BalancePlan, AnEmptyNodeTakesItsPart) {
  const BalancePlan plan =
      plan_balance({{kA, 400, 1000}, {kB, 400, 1000}, {kC, 400, 1000}, {kD, 0, 1000}}, 3, 0.01);
  EXPECT_EQ(plan.give, (Amounts{{kA, 100}, {kB, 100}, {kC, 100}}));
  EXPECT_EQ(plan.take, (Amounts{{kD, 300}}));
}
TEST(BalancePlan, PartsFollowTheNodesSizes) {
  const BalancePlan plan =
      plan_balance({{kA, 300, 1000}, {kB, 300, 1000}, {kC, 300, 2000}, {kD, 300, 2000}}, 2, 0.01);
  EXPECT_EQ(plan.give, (Amounts{{kA, 100}, {kB, 100}}));
  EXPECT_EQ(plan.take, (Amounts{{kC, 100}, {kD, 100}}));
}
TEST(BalancePlan, NobodyTakesTwoShardsOfASegment) {
  // With three nodes and three shards per segment there is only one layout.
  EXPECT_TRUE(plan_balance({{kA, 300, 1000}, {kB, 300, 1000}, {kC, 300, 9000}}, 3, 0.01).give.empty());
  // The large node can hold one third, and the others share the rest.
  const BalancePlan plan =
      plan_balance({{kA, 300, 1000}, {kB, 300, 1000}, {kC, 300, 1000}, {kD, 0, 100'000}}, 3, 0.01);
  EXPECT_EQ(plan.take, (Amounts{{kD, 300}}));
  EXPECT_EQ(plan.give, (Amounts{{kA, 100}, {kB, 100}, {kC, 100}}));
}
// There are three shards per segment, one per rack. A node that is alone in its rack holds a third; the two
// others share one.
TEST(BalancePlan, ARackTakesNoMoreThanItsShards) {
  const cluster::Racks racks = {{kA, "a"}, {kB, "a"}, {kC, "b"}, {kD, "c"}};
  std::vector<NodeRoom> rooms = {{kA, 225, 1000}, {kB, 225, 1000}, {kC, 225, 1000}, {kD, 225, 1000}};
  limit_by_racks(rooms, 3, racks);
  BalancePlan plan = plan_balance(rooms, 3, 0.01);
  EXPECT_EQ(plan.take, (Amounts{{kC, 75}, {kD, 75}}));
  EXPECT_EQ(plan.give, (Amounts{{kA, 75}, {kB, 75}}));
  rooms = {{kA, 150, 1000}, {kB, 150, 1000}, {kC, 300, 1000}, {kD, 300, 1000}};
  limit_by_racks(rooms, 3, racks);
  EXPECT_TRUE(plan_balance(rooms, 3, 0.01).give.empty());
}
TEST(BalancePlan, ALittleIsLeftAlone) {
  EXPECT_TRUE(plan_balance({{kA, 105, 1000}, {kB, 95, 1000}}, 1, 0.01).give.empty());
  EXPECT_FALSE(plan_balance({{kA, 115, 1000}, {kB, 85, 1000}}, 1, 0.01).give.empty());
  EXPECT_TRUE(plan_balance({}, 3, 0.01).give.empty());
  EXPECT_TRUE(plan_balance({{kA, 0, 0}, {kB, 0, 0}}, 2, 0.01).give.empty());
}

// The emptiest node has a shard of most segments already.
TEST(Balancer, ANodeThatHasGrownGetsNoSecondShardOfASegment) {
  ServiceRig rig(4);
  std::vector<StoredChunks> segments;
  for (u64 i = 0; i < 16; ++i) segments.push_back(rig.store(noises(6, 90'000, 1 + 10 * i)));
  const u64 before = rig.node(1).shards.used_bytes();
  rig.router.tells_room = true;
  for (auto& [id, node] : rig.nodes) node->shards.capacity = (id == kA ? 8 : 2) * before;
  for (int step = 0; step < 3000; ++step) {  // a repair would hide the fault soon
    rig.world.run_for(std::chrono::milliseconds(50));
    for (const StoredChunks& stored : segments)
      ASSERT_LE(std::ranges::count(rig.segment_of(stored).nodes, kA), 1);
  }
  EXPECT_GT(rig.node(1).shards.used_bytes(), before);
}

}  // namespace balance_test
}  // namespace claudefs::data
