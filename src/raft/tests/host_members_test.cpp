// Goal: groups get other members under load, and lose nothing by it, whoever crashes meanwhile.
#include <gtest/gtest.h>

#include "base/log.h"
#include "base/tests/with_mutant.h"
#include "host_cluster.h"
#include "raft/rejoin_obstacle.h"
#include "seeds.h"

namespace claudefs::raft::testing {
namespace {

using namespace std::chrono_literals;

// Asks the leader, whichever node that is, for the change until it is done. Returns the last error, or an
// empty text.
std::string change(HostCluster& cluster, u16 g, const std::vector<NodeId>& voters,
                   const std::vector<NodeId>& learners = {}) {
  std::string said = "no leader";
  for (int i = 0; i < 40 && !said.empty(); ++i) {
    const int leader = cluster.leader_of(ShardId{g});
    if (leader >= 0) {
      HostCluster::Member& m = cluster.member(leader);
      auto done =
          sim::run(cluster.world(), *m.node, m.host->change_members(ShardId{g}, voters, learners, 5s));
      said = !done ? "too slow" : *done ? "" : done->error().to_string();
    }
    if (!said.empty()) cluster.world().run_for(250ms);
  }
  return said;
}

// Starts `nodes` nodes under load. The first `founders` are members of all groups.
void start(HostCluster& cluster, int founders, int nodes) {
  cluster.founders = founders;
  cluster.options.log_file_bytes = 64_KiB;
  cluster.options.log_keep_bytes = 64_KiB;
  for (int i = 0; i < nodes; ++i) cluster.boot(i);
  for (int i = 0; i < nodes; ++i) cluster.start_workload(i, 100);
  cluster.world().run_for(1s);
}

void again(HostCluster& cluster, int i) {
  cluster.boot(i);
  cluster.start_workload(i, 100);
}

// Checks only now and then, because a check is expensive.
bool comes_true(HostCluster& cluster, runtime::Duration limit, const std::function<bool()>& holds) {
  for (const runtime::Instant end = cluster.world().now() + limit; cluster.world().now() < end && !holds();)
    cluster.world().run_for(50ms);
  return holds();
}

void expect_all_kept(HostCluster& cluster) {
  cluster.world().run_for(500ms);
  cluster.stop_workload();
  cluster.world().run_for(2s);
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 15s));
  EXPECT_EQ(cluster.violation(), "");
}

constexpr NodeId kOne{1}, kTwo{2}, kThree{3}, kFour{4};

// Starts with one member, then has three. Then the leader leaves and comes back, all under load.
TEST(Host, MembersComeAndGo) {
  HostCluster cluster(41);
  start(cluster, 1, 3);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(change(cluster, g, {kOne, kTwo, kThree}), "") << g;
  auto by_follower = sim::run(cluster.world(), *cluster.member(1).node,
                              cluster.member(1).host->change_members(ShardId{0}, {kOne}, {}, 1s));
  EXPECT_FALSE(by_follower->has_value());
  // The others can work without the first node now. Then it comes back.
  cluster.crash(0);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
  again(cluster, 0);
  cluster.world().run_for(1s);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(change(cluster, g, {kTwo, kThree}), "") << g;
  const auto moved = [&] {
    for (u16 g = 0; g < HostCluster::kGroups; ++g)
      if (cluster.leader_of(ShardId{g}) < 1) return false;
    return true;
  };
  EXPECT_TRUE(comes_true(cluster, 5s, moved)) << "a removed leader hands over";
  // The removed node is not needed, and does not disturb the others.
  cluster.crash(0);
  const std::size_t before = cluster.acknowledged();
  cluster.world().run_for(1s);
  EXPECT_GT(cluster.acknowledged(), before);
  again(cluster, 0);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(change(cluster, g, {kOne, kTwo, kThree}), "") << g;
  expect_all_kept(cluster);
}

// A learner has all entries but no vote. With one of two voters and the learner, nothing is committed; after
// its promotion, the learner counts.
TEST(Host, ALearnerDoesNotCountUntilItIsPromoted) {
  HostCluster cluster(42, {}, 3);
  start(cluster, 2, 3);
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    ASSERT_EQ(change(cluster, g, {kOne, kTwo}, {kThree}), "") << g;
  cluster.crash(1);
  cluster.world().run_for(2s);
  const std::size_t before = cluster.acknowledged();
  cluster.world().run_for(2s);
  EXPECT_EQ(cluster.acknowledged(), before) << "without a majority of the voters";
  again(cluster, 1);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) ASSERT_EQ(change(cluster, g, {kOne, kTwo, kThree}), "") << g;
  cluster.crash(1);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
  const std::size_t then = cluster.acknowledged();
  cluster.world().run_for(1s);
  EXPECT_GT(cluster.acknowledged(), then);
  again(cluster, 1);
  expect_all_kept(cluster);
}

// One of three members is replaced. The other two continue without it, and it never comes back.
TEST(Host, AMemberIsReplaced) {
  HostCluster cluster(43, {}, 4);
  start(cluster, 3, 4);
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    ASSERT_EQ(change(cluster, g, {kTwo, kThree, kFour}), "") << g;
  cluster.crash(0);
  cluster.crash(1);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
  const std::size_t before = cluster.acknowledged();
  cluster.world().run_for(1s);
  EXPECT_GT(cluster.acknowledged(), before) << "by the third and the fourth";
  again(cluster, 1);
  expect_all_kept(cluster);
}

// A node that is gone when it is to become a member holds up changes for seconds, however patient the caller
// is.
TEST(Host, ANewMemberThatDoesNotAnswerIsGivenUp) {
  HostCluster cluster(47, {}, 4);
  start(cluster, 3, 4);
  cluster.crash(3);
  const int leader = cluster.leader_of(ShardId{0});
  ASSERT_GE(leader, 0);
  HostCluster::Member& m = cluster.member(leader);
  const runtime::Instant began = cluster.world().now();
  const auto done =
      sim::run(cluster.world(), *m.node, m.host->change_members(ShardId{0}, {kOne, kTwo, kFour}, {}, 5min));
  ASSERT_TRUE(done.has_value());
  EXPECT_EQ(done->error().code, Errc::timed_out);
  EXPECT_LT(cluster.world().now() - began, 30s);
  EXPECT_EQ(change(cluster, 0, {kOne, kTwo, kThree}), "");
}

TEST(Host, NoChangeBeginsThatItsNewVotersCannotCommit) {
  HostCluster cluster(53, {}, 5);
  start(cluster, 5, 5);
  const int leader = cluster.leader_of(ShardId{0});
  ASSERT_GE(leader, 0);
  std::vector<NodeId> voters;
  for (const int step : {0, 1, 2}) {
    const int i = (leader + step) % 5;
    voters.push_back(NodeId{static_cast<u16>(i + 1)});
    if (i != leader) cluster.crash(i);
  }
  cluster.change_in_background(leader, ShardId{0}, voters);
  cluster.world().run_for(5s);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
}

// True if the node keeps nothing of what the groups have stored, and its log holds none of it either.
bool has_left(HostCluster& cluster, int i) {
  for (auto& [group, machine] : cluster.member(i).machines)
    if (machine->applied() != LogIndex{}) return false;
  return cluster.member(i).host->log_bytes() <= 4 * 64_KiB;
}

// Whoever leaves all groups soon keeps nothing of them, also when it was down meanwhile, or goes down again.
// When it comes back it begins with a snapshot, and the others can count on it.
TEST(Host, WhoLeavesAGroupForgetsItsState) {
  for (const bool is_away : {false, true}) {
    HostCluster cluster(46, {}, 4);
    start(cluster, 3, 4);
    cluster.world().run_for(2s);
    if (is_away) cluster.crash(0);
    for (u16 g = 0; g < HostCluster::kGroups; ++g)
      ASSERT_EQ(change(cluster, g, {kTwo, kThree, kFour}), "") << g;
    if (is_away) again(cluster, 0);
    EXPECT_TRUE(comes_true(cluster, 10s, [&] { return has_left(cluster, 0); })) << is_away;
    cluster.crash(0);
    again(cluster, 0);
    cluster.world().run_for(3s);
    EXPECT_TRUE(has_left(cluster, 0));
    for (u16 g = 0; g < HostCluster::kGroups; ++g)
      ASSERT_EQ(change(cluster, g, {kOne, kTwo, kThree}), "") << g;
    cluster.crash(1);
    EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
    again(cluster, 1);
    expect_all_kept(cluster);
  }
}

// Until it is dismissed, its last entries keep all later files of the node's log from being removed.
TEST(Host, ARemovedReplicaFindsALeaderThatItDoesNotKnow) {
  HostCluster cluster(47, {}, 4);
  start(cluster, 3, 4);
  cluster.world().run_for(1s);
  cluster.crash(0);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) {
    ASSERT_EQ(change(cluster, g, {kTwo, kThree, kFour}), "") << g;
    ASSERT_EQ(change(cluster, g, {kFour}), "") << g;
  }
  cluster.stop_workload();
  cluster.boot(0);
  EXPECT_TRUE(comes_true(cluster, 60s, [&] { return has_left(cluster, 0); }));
}

// Nodes crash during a change, sometimes two at once. In the end the change is done and nothing is lost. In
// every other run, the log of the crashed node is damaged.
TEST(Host, CrashesWhileMembersChange) {
  for (u64 seed = 1; seed <= seeds(24); ++seed) {
    HostCluster cluster(seed, {}, 4);
    sim::RandomStream random = cluster.world().stream("troubles");
    start(cluster, 3, 4);
    std::vector<NodeId> voters{kOne, kTwo, kThree, kFour};
    for (int round = 0; round < 3; ++round) {
      const u16 g = static_cast<u16>(random.between(0, HostCluster::kGroups - 1));
      std::rotate(voters.begin(), voters.begin() + 1, voters.end());
      const std::vector<NodeId> wanted(voters.begin(), voters.begin() + 3);
      ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 5s)) << "seed " << seed;
      const int leader = cluster.leader_of(ShardId{g});
      cluster.change_in_background(leader, ShardId{g}, wanted);
      cluster.world().run_for(random.between_times(0ms, 150ms));
      const int victim = random.coin() ? leader : static_cast<int>(random.between(0, 3));
      cluster.crash(victim);
      if (seed % 2 == 0) cluster.damage_log(victim, random);
      cluster.world().run_for(random.between_times(0ms, 1s));
      again(cluster, victim);
      ASSERT_EQ(cluster.violation(), "") << "seed " << seed;
      ASSERT_EQ(change(cluster, g, wanted), "") << "seed " << seed;
      cluster.world().run_for(1s);
    }
    expect_all_kept(cluster);
    ASSERT_FALSE(::testing::Test::HasFailure()) << "seed " << seed;
  }
}

// A node that has lost its disk must ask the present members. One of them was not a member at the start, and
// only that one has what the node had acknowledged.
TEST(Host, AnEmptyNodeAsksThePresentMembers) {
  HostCluster cluster(45, {}, 4);
  start(cluster, 3, 4);
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    ASSERT_EQ(change(cluster, g, {kOne, kThree, kFour}), "") << g;
  cluster.crash(2);
  cluster.world().run_for(2s);
  cluster.lose_disk(0);
  cluster.crash(3);  // only this node has the last entries
  again(cluster, 2);
  again(cluster, 0);
  cluster.world().run_for(4s);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(cluster.leader_of(ShardId{g}), -1) << g;
  again(cluster, 3);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 6s));
  // A member that was added later can lose its memory too.
  cluster.world().run_for(3s);
  ASSERT_TRUE(cluster.member(0).host->is_whole());
  cluster.lose_disk(3);
  again(cluster, 3);
  const auto whole = [&] { return cluster.member(3).host->is_whole(); };
  EXPECT_TRUE(comes_true(cluster, 5s, whole));
  EXPECT_EQ(cluster.member(3).host->groups().size(), HostCluster::kGroups);
  cluster.crash(0);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
  again(cluster, 0);
  // A node that is no longer a member takes part in nothing, and holds up nobody.
  cluster.lose_disk(1);
  again(cluster, 1);
  const auto outside = [&] { return cluster.member(1).host->is_whole(); };
  EXPECT_TRUE(comes_true(cluster, 5s, outside));
  expect_all_kept(cluster);
}

// The node must be down. Its state machines keep what they have.
void lose_log(HostCluster& cluster, int i) { cluster.restore(i, {{}, cluster.member(i).disks}); }

void expect_no_leader(HostCluster& cluster) {
  cluster.world().run_for(4s);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(cluster.leader_of(ShardId{g}), -1) << g;
}

// After a power cut, the node whose log is lost starts first. Its state does not say who the members are.
TEST(Host, ANodeThatKnowsNoMembersWaitsForAllNodes) {
  HostCluster cluster(47);
  start(cluster, 3, 3);
  cluster.world().run_for(2s);
  cluster.crash(2);
  cluster.world().run_for(2s);
  cluster.crash(0);
  cluster.crash(1);  // only this node has the last entries
  lose_log(cluster, 0);
  again(cluster, 0);
  expect_no_leader(cluster);
  again(cluster, 2);
  expect_no_leader(cluster);
  EXPECT_FALSE(cluster.member(0).host->is_whole());
  again(cluster, 1);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 6s));
  expect_all_kept(cluster);
}

// The cluster began as one node. Without its disk, that node takes itself for the only voter again.
TEST(Host, TheFounderOfAGrownClusterDoesNotBeginAgainAlone) {
  HostCluster cluster(48);
  start(cluster, 1, 3);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) ASSERT_EQ(change(cluster, g, {kOne, kTwo, kThree}), "") << g;
  cluster.crash(1);
  cluster.crash(2);
  cluster.lose_disk(0);
  again(cluster, 0);
  expect_no_leader(cluster);
  again(cluster, 1);
  again(cluster, 2);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 6s));
  expect_all_kept(cluster);
}

// A learner was away while the cluster grew. It tells the founder that the founder is the only voter.
TEST(Host, AFounderWithoutItsLogDoesNotTrustAnOldLearner) {
  HostCluster cluster(50, {}, 4);
  start(cluster, 1, 4);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) ASSERT_EQ(change(cluster, g, {kOne}, {kTwo}), "") << g;
  cluster.world().run_for(1s);
  cluster.crash(1);
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    ASSERT_EQ(change(cluster, g, {kOne, kThree, kFour}, {kTwo}), "") << g;
  cluster.world().run_for(2s);
  for (int i : {0, 2, 3}) cluster.crash(i);
  lose_log(cluster, 0);
  for (int i : {1, 0}) again(cluster, i);
  expect_no_leader(cluster);
  EXPECT_FALSE(cluster.member(0).host->is_whole());
  for (int i : {2, 3}) again(cluster, i);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 6s));
  expect_all_kept(cluster);
}

// What both had acknowledged may be nowhere now. They wait, although their states are ahead of the third log.
TEST(Host, TwoNodesWithoutTheirLogsWait) {
  HostCluster cluster(49);
  start(cluster, 3, 3);
  cluster.crash(2);
  cluster.world().run_for(4s);
  for (int i : {0, 1}) cluster.crash(i);
  for (int i : {0, 1}) lose_log(cluster, i);
  for (int i : {2, 0, 1}) again(cluster, i);
  expect_no_leader(cluster);
  for (int i : {0, 1}) EXPECT_FALSE(cluster.member(i).host->is_whole()) << i;
}

// Only one intact node has the last entries.
TEST(Host, TwoOfFiveRejoinAtOnce) {
  for (u64 seed = 1; seed <= seeds(24); ++seed) {
    HostCluster cluster(seed, {}, 5);
    start(cluster, 5, 5);
    for (int i : {3, 4}) cluster.crash(i);
    cluster.world().run_for(2s);
    cluster.crash(2);
    for (int i : {0, 1}) cluster.lose_disk(i);
    for (int i : {0, 1, 3, 4}) again(cluster, i);
    expect_no_leader(cluster);
    again(cluster, 2);
    const auto whole = [&] {
      return cluster.member(0).host->is_whole() && cluster.member(1).host->is_whole();
    };
    EXPECT_TRUE(comes_true(cluster, 10s, whole)) << "seed " << seed;
    expect_all_kept(cluster);
  }
}

TEST(Host, ThreeOfFiveWaitAndSayWhy) {
  HostCluster cluster(51, {}, 5);
  start(cluster, 5, 5);
  for (int i : {0, 1, 2}) cluster.lose_disk(i);
  for (int i : {0, 1, 2}) again(cluster, i);
  cluster.world().run_for(4s);
  expect_no_leader(cluster);
  const std::string obstacle = rejoin_obstacle(*cluster.member(1).host);
  EXPECT_TRUE(obstacle.contains("nodes 1, 2, 3 have lost their logs")) << obstacle;
}

// The third node answers first, then gets an entry, which the leader commits with the forgotten
// acknowledgement. The leader answers last, and the entry never reaches its disk.
TEST(Host, AnEmptyNodeLearnsOfACommitDuringItsQuestions) {
  HostCluster cluster(52);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 5s));
  const ShardId group{0};
  const int leader = cluster.leader_of(group), empty = (leader + 1) % 3, third = (leader + 2) % 3;
  const auto name = [&](int i) { return cluster.member(i).node->name(); };
  const auto status = [&](int i) { return cluster.member(i).host->status(group); };
  sim::World& world = cluster.world();
  world.run_for(1s);
  sim::FaultOptions hung;
  hung.disk_delay_min = hung.disk_delay_max = 1min;
  hung.crash_loses_write = 1'000'000;
  cluster.member(leader).node->set_disk_faults(hung);
  world.clog(name(leader), name(third), 200ms);
  cluster.propose_at_once(leader, group, 1, 8);
  world.run_for(20ms);
  const LogIndex entry = status(leader).last;
  cluster.lose_disk(empty);
  cluster.boot(empty);
  world.clog(name(empty), name(leader), 300ms);
  ASSERT_TRUE(world.run_until([&] { return status(empty).term != Term{}; }, 1s));
  ASSERT_EQ(status(leader).commit, entry);
  world.isolate(name(third));
  cluster.crash(leader);
  cluster.member(leader).node->set_disk_faults(std::nullopt);
  cluster.boot(leader);
  ASSERT_LT(status(leader).last, entry);
  world.run_for(4s);
  EXPECT_EQ(cluster.leader_of(group), -1);
}

// Of two nodes without their logs, one has lost its state as well, and does not know that it became a member.
TEST(Host, AnEmptyNodeWaitsWhileTheLongestLogNamesNoMembers) {
  HostCluster cluster(50);
  start(cluster, 2, 3);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) ASSERT_EQ(change(cluster, g, {kOne, kTwo, kThree}), "") << g;
  cluster.crash(1);
  cluster.world().run_for(4s);
  cluster.crash(0);
  cluster.lose_disk(2);
  lose_log(cluster, 0);
  for (int i : {1, 0, 2}) again(cluster, i);
  expect_no_leader(cluster);
  for (int i : {0, 2}) EXPECT_FALSE(cluster.member(i).host->is_whole()) << i;
}

// A node has no memory, and another node is down. It continues if the missing node cannot be the only one
// that knows about its membership.
TEST(Host, AnEmptyNodeDoesWithoutWhoIsDown) {
  HostCluster cluster(46, {}, 5);
  start(cluster, 3, 5);
  const auto whole = [&](int i) { return [&cluster, i] { return cluster.member(i).host->is_whole(); }; };
  cluster.crash(3);  // not a member of any group
  cluster.lose_disk(0);
  again(cluster, 0);
  EXPECT_TRUE(comes_true(cluster, 8s, whole(0))) << "all members answered";
  cluster.crash(2);
  cluster.lose_disk(4);
  again(cluster, 4);
  EXPECT_TRUE(comes_true(cluster, 8s, whole(4))) << "a quorum does not know it";
  cluster.crash(1);
  cluster.lose_disk(4);
  again(cluster, 4);
  EXPECT_FALSE(comes_true(cluster, 8s, whole(4))) << "the others may have made it a member";
  again(cluster, 1);
  EXPECT_TRUE(comes_true(cluster, 8s, whole(4)));
  again(cluster, 2);
  again(cluster, 3);
  expect_all_kept(cluster);
}

}  // namespace
}  // namespace claudefs::raft::testing
