// Goal: the log reports an outage if and only if there is one.
#include "client/detail/session/outage.h"

#include <gtest/gtest.h>

#include <set>

#include "sim/node.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

struct OutageTest : ::testing::Test {
  sim::World world{1};
  sim::Node& node = world.add_node("client");
  std::set<ShardId> heard;  // shards whose leaders answer keep-alives
  Outage outage{node, 3s, [this](ShardId shard) { return heard.contains(shard); }};
};

// For example a call that waits for another client.
TEST_F(OutageTest, a_call_that_takes_long_is_none_while_its_shard_is_heard) {
  heard = {ShardId{1}};
  Outage::Watch call(outage, ShardId{1});
  world.run_for(60s);
  outage.check();
  EXPECT_FALSE(outage.under_way());
  call.gave_up({Errc::unavailable, "another client has not given its lease back yet"});
  EXPECT_FALSE(outage.under_way());
  heard.clear();
  outage.check();
  EXPECT_TRUE(outage.under_way());
}

TEST_F(OutageTest, an_answer_of_another_shard_does_not_end_it) {
  Outage::Watch silent(outage, ShardId{1});
  world.run_for(4s);
  outage.check();
  EXPECT_TRUE(outage.under_way());
  {
    Outage::Watch other(outage, ShardId{2});
    other.answered();
  }
  EXPECT_TRUE(outage.under_way());
  silent.answered();
  EXPECT_FALSE(outage.under_way());
}

}  // namespace
}  // namespace claudefs::client
