// Goal: the two-hop safe point passes a moment only when the messages that it has caused have arrived.
#include <gtest/gtest.h>

#include "data/detail/space/reclaimer.h"

namespace claudefs::data {
namespace safe_points_test {

// Each shard's clock, and how far its messages are delivered.
SafePoints::Round round_of(u64 clock_0, u64 delivered_0, u64 clock_1, u64 delivered_1) {
  return {{ShardId{0}, {Hlc{clock_0}, Hlc{delivered_0}}}, {ShardId{1}, {Hlc{clock_1}, Hlc{delivered_1}}}};
}

TEST(SafePoints, AnIdleShardAdvancesItsClockOnlyOnce) {
  SafePoints points;
  EXPECT_EQ(points.observe(round_of(100, 100, 110, 110)), Hlc{100});
  EXPECT_EQ(points.of_two_messages(), Hlc{});
  points.observe(round_of(100, 100, 500, 500));
  EXPECT_EQ(points.of_two_messages(), Hlc{100});
}

TEST(SafePoints, WaitsForAMessageThatAnEarlierOneHasCaused) {
  SafePoints points;
  points.observe(round_of(100, 100, 110, 110));  // shard 1 answers, and then gets the message of shard 0
  points.observe(round_of(100, 100, 120, 119));
  points.observe(round_of(300, 300, 300, 119));
  EXPECT_EQ(points.of_two_messages(), Hlc{});
  points.observe(round_of(300, 300, 400, 120));
  EXPECT_EQ(points.of_two_messages(), Hlc{100});
}

}  // namespace safe_points_test
}  // namespace claudefs::data
