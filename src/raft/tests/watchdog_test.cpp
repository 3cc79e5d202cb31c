// Promise: a slow store costs no election, and a hung one costs no availability.
#include <gtest/gtest.h>

#include "host_cluster.h"

namespace claudefs::raft::testing {
namespace {

using namespace std::chrono_literals;

struct WatchedCluster : HostCluster {
  explicit WatchedCluster(u64 seed, bool busy = true) : HostCluster(seed) {
    for (int i = 0; i < 3; ++i) {
      member(i).node->set_reactors(2);
      boot(i);
    }
    world().run_for(20s);
    for (int i = 0; busy && i < 3; ++i) start_workload(i);
    world().run_for(300ms);
  }
  std::vector<Term> terms() {
    std::vector<Term> all(kGroups);
    for (u16 group = 0; group < kGroups; ++group) all[group] = member(1).host->status(ShardId{group}).term;
    return all;
  }
  bool keeps_leaders(std::initializer_list<int> blocked) {
    const std::vector<Term> before = terms();
    for (const int i : blocked) member(i).node->block(2s);
    world().run_for(3500ms);
    return terms() == before && all_led() && violation().empty();
  }
  bool is_replaced() { return member(1).host->leads(ShardId{0}) || member(2).host->leads(ShardId{0}); }
  bool replaces_hung_leader() {
    member(0).node->block(6s);
    world().run_for(4s);
    return is_replaced();
  }
};

TEST(Watchdog, ABlockedNodeKeepsItsLeaders) {
  for (const bool busy : {true, false}) {
    WatchedCluster cluster(71, busy);
    EXPECT_TRUE(cluster.keeps_leaders({0}));
    EXPECT_GE(cluster.member(0).host->total_blocked(), 1900ms);
    EXPECT_EQ(cluster.member(1).host->total_blocked(), 0s);
  }
}

// Replicas apply the same entries, and so miss the same rows.
TEST(Watchdog, SeveralNodesMayBeBlockedAtOnce) {
  EXPECT_TRUE(WatchedCluster(72).keeps_leaders({0, 1}));
  EXPECT_TRUE(WatchedCluster(73).keeps_leaders({0, 1, 2}));
}

TEST(Watchdog, ReconnectsToRestartedPeers) {
  WatchedCluster cluster(74, false);
  for (const int i : {1, 2}) {
    cluster.crash(i);
    cluster.boot(i);
    cluster.world().run_for(30s);
  }
  EXPECT_TRUE(cluster.keeps_leaders({0}));
}

TEST(Watchdog, AHungLeaderIsReplacedAndReported) {
  WatchedCluster cluster(75);
  EXPECT_TRUE(cluster.replaces_hung_leader());
  EXPECT_GE(cluster.member(1).host->blocked_peers()[NodeId{1}], 3500ms);
  cluster.world().run_for(4s);
  EXPECT_TRUE(cluster.member(1).host->blocked_peers().empty());
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Watchdog, ALeaderThatIsMostlyBlockedIsReplaced) {
  WatchedCluster cluster(76);
  for (int round = 0; round < 3; ++round) {
    cluster.member(0).node->block(1500ms);
    cluster.world().run_for(1510ms);
  }
  EXPECT_TRUE(cluster.is_replaced());
}

TEST(Watchdog, AFailedDiskIsNoBlockedReactor) {
  WatchedCluster cluster(77);
  cluster.member(0).host->disk_failed({Errc::io_error, "test"});
  cluster.world().run_for(1500ms);
  EXPECT_TRUE(cluster.is_replaced());
  EXPECT_TRUE(cluster.member(1).host->blocked_peers().empty());
}

TEST(Watchdog, ALeaderWhoseIoReactorHangsHandsOver) {
  WatchedCluster cluster(78);
  cluster.member(0).machines[ShardId{0}]->blocked_on = &cluster.member(0).node->executor();
  cluster.world().run_for(5s);
  EXPECT_TRUE(cluster.is_replaced());
  EXPECT_GE(cluster.member(0).host->store_stalled_for(), 3s);
}

}  // namespace
}  // namespace claudefs::raft::testing
