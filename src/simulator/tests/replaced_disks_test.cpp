// Goal: six nodes get over the loss of two, whether these return with new disks or not at all.
#include <algorithm>

#include <gtest/gtest.h>

#include "base/log.h"
#include "meta/nodes.h"
#include "meta/remove_node.h"
#include "sim/run.h"
#include "simulator/replaced_disks.h"
#include "simulator/run.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace replaced_disks_test {

using namespace std::chrono_literals;

TEST(ReplacedDisks, two_rejoin_at_once_under_load) {
  log::set_sink([](log::Level, std::string_view) {});
  for (const u64 seed : {1, 2}) {
    Plan plan = draw_dense_plan(seed);
    plan.cluster.servers = 6;
    plan.rounds = 1;
    plan.new_servers = plan.replica_changes = 0;
    const Report report = run(plan);
    for (const std::string& violation : report.violations) ADD_FAILURE() << plan.to_string() << violation;
    EXPECT_TRUE(report.faults.contains("several disks replaced")) << seed;
  }
}

struct TwoLost : ::testing::TestWithParam<u32> {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    stage.start_servers();
    stage.cluster.world().run_for(1min);
    ASSERT_EQ(failures_survived(stage.cluster), 2u);
    // Node 1 is asked, so it stays. The lost nodes share a shard, and are its last to go by their numbers.
    const std::vector<NodeId> members = map().shards.front().replicas;
    first = members[3];
    second = members[4];
  }
  void TearDown() override {
    for (const std::string& violation : stage.report.violations) ADD_FAILURE() << violation;
  }
  Server& server(NodeId node) { return *stage.cluster.servers()[node.value - 1u]; }
  cluster::ClusterMap map() { return server(NodeId{1}).node->membership().map(); }
  template <class Op>
  void request(Op op) {
    Server& asked = server(NodeId{1});
    auto call = asked.node->service().call_op(ShardId{0}, op);
    const auto done = sim::run(stage.cluster.world(), *asked.machine, std::move(call)).value();
    ASSERT_TRUE(done) << done.error().to_string();
  }
  void remove(NodeId node) { request(meta::DrainNode{node, true, true}); }
  std::vector<NodeId> members_after_setting(u8 replicas) {
    request(meta::SetMetadataReplicas{replicas});
    stage.cluster.world().run_for(30s);
    return map().shards.front().replicas;
  }
  std::string rejoin_alert(NodeId node) {
    for (const cluster::Alert& alert : server(node).node->service().alerts())
      if (alert.kind == "node_cannot_rejoin") return alert.text;
    return {};
  }
  void replace_first_and_lose_second() {
    for (const NodeId node : {first, second}) stage.cluster.crash_server(server(node));
    stage.cluster.wipe_server(server(first));
    stage.cluster.start_server(server(first));
  }
  void expect_gone(NodeId node) {
    EXPECT_TRUE(stage.reach("the node is off the list", 3min, [&] { return map().find(node) == nullptr; }));
  }

  Stage stage{GetParam(), 7, {}};
  NodeId first{}, second{};
};
INSTANTIATE_TEST_SUITE_P(OfNodes, TwoLost, ::testing::Values(6, 8));

TEST_P(TwoLost, a_new_disk_names_the_dead_node_and_rejoins_once_that_is_removed) {
  replace_first_and_lose_second();
  stage.cluster.world().run_for(20s);
  EXPECT_TRUE(rejoin_alert(first).contains("node remove " + std::to_string(second.value)))
      << rejoin_alert(first);
  remove(second);
  expect_gone(second);
  EXPECT_TRUE(server(first).node->raft().is_whole());
  EXPECT_EQ(rejoin_alert(first), "");
}

// The dead node still counts as up, and five nodes want only three replicas.
TEST_P(TwoLost, a_removal_right_after_the_loss_costs_no_shard_its_quorum) {
  replace_first_and_lose_second();
  remove(second);
  expect_gone(second);
}

TEST_P(TwoLost, working_replicas_stay_while_a_node_is_up_and_takes_no_part) {
  const NodeId kept = members_after_setting(3).back();
  const std::vector<NodeId> five = members_after_setting(5);
  ASSERT_EQ(five.size(), 5u);
  server(kept).node->raft().disk_failed({Errc::io_error, "planted"});
  stage.cluster.world().run_for(5s);
  EXPECT_EQ(members_after_setting(3), five);
}

TEST_P(TwoLost, both_can_be_removed) {
  for (const NodeId node : {first, second}) stage.cluster.crash_server(server(node));
  stage.cluster.world().run_for(20s);
  for (const NodeId node : {first, second}) remove(node);
  for (const NodeId node : {first, second}) expect_gone(node);
}

}  // namespace replaced_disks_test
}  // namespace claudefs::simulator
