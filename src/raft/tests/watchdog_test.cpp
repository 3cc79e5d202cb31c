// Promise: a slow store costs no election, and a hung one costs no availability.
#include <gtest/gtest.h>

#include "host_cluster.h"
#include "raft/detail/host/log_writer.h"

namespace claudefs::raft::testing {
namespace {

using namespace std::chrono_literals;

struct WatchedCluster : HostCluster {
  explicit WatchedCluster(u64 seed, bool busy = true, std::array<unsigned, 3> reactors = {2, 2, 2})
      : HostCluster(seed) {
    for (int i = 0; i < 3; ++i) {
      member(i).node->set_reactors(reactors.at(static_cast<std::size_t>(i)));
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
  bool is_replaced() { return leads_elsewhere(ShardId{0}); }
  bool leads_elsewhere(ShardId group) { return member(1).host->leads(group) || member(2).host->leads(group); }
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

TEST(Watchdog, ALeaderWhoseReadHangsHandsOver) {
  WatchedCluster cluster(78);
  cluster.member(0).machines[ShardId{0}]->blocked_on = &cluster.member(0).node->executor();
  cluster.world().run_for(5s);
  EXPECT_TRUE(cluster.is_replaced());
  EXPECT_GE(cluster.member(0).host->store_stalled_for(), 3s);
}

// The first node prefers both. With 5 reactors they are on two different ones, besides the main reactor.
constexpr ShardId kStuckGroup{3}, kHealthyGroup{6};

TEST(Partitions, AShortBlockCostsNoElection) {
  for (const bool busy : {true, false}) {
    for (const unsigned reactor : {0U, 1U, 3U, 4U}) {
      WatchedCluster cluster(81, busy, {5, 1, 3});
      const std::vector<Term> before = cluster.terms();
      cluster.member(0).node->block_reactor(reactor, 2s);
      cluster.world().run_for(3500ms);
      EXPECT_EQ(cluster.terms(), before) << reactor;
      EXPECT_TRUE(cluster.all_led());
      EXPECT_GE(cluster.member(0).host->total_blocked(), 1900ms);
      EXPECT_LE(cluster.member(0).host->total_blocked(), 2200ms);
      EXPECT_EQ(cluster.violation(), "");
    }
  }
}

TEST(Partitions, AStuckOneLosesItsLeadershipsAndIsReported) {
  for (const bool busy : {true, false}) {
    WatchedCluster cluster(82, busy, {5, 1, 3});
    Host& host = *cluster.member(0).host;
    ASSERT_TRUE(host.leads(kStuckGroup));
    ASSERT_EQ(host.status(kStuckGroup).quiescent, !busy);
    const Term healthy_term = host.status(kHealthyGroup).term;
    cluster.member(0).node->block_reactor(cluster.index_of(0, kStuckGroup), 10s);
    cluster.world().run_for(500ms);
    EXPECT_FALSE(host.holds_lease(kStuckGroup));
    cluster.world().run_for(3500ms);
    EXPECT_TRUE(cluster.leads_elsewhere(kStuckGroup));
    for (int i = 0; i < 3; ++i) EXPECT_GE(cluster.member(i).host->blocked_peers()[NodeId{1}], 3500ms) << i;
    EXPECT_TRUE(host.leads(kHealthyGroup));
    EXPECT_EQ(host.status(kHealthyGroup).term, healthy_term);

    cluster.stop_workload();
    cluster.world().run_for(25s);
    EXPECT_TRUE(host.leads(kStuckGroup));
    EXPECT_TRUE(host.status(kHealthyGroup).quiescent);
    EXPECT_TRUE(host.blocked_peers().empty());
    EXPECT_TRUE(cluster.converged());
    EXPECT_EQ(cluster.violation(), "");
  }
}

TEST(Partitions, AStuckLogCostsAllLeaderships) {
  for (const bool busy : {true, false}) {
    WatchedCluster cluster(83, busy, {5, 1, 3});
    cluster.member(0).node->block_reactor(0, 10s);
    cluster.world().run_for(4s);
    for (u16 group = 0; group < HostCluster::kGroups; ++group)
      EXPECT_TRUE(cluster.leads_elsewhere(ShardId{group})) << group;
  }
}

TEST(Partitions, ANodeWithdrawsWhenOneIsStuckForAMinute) {
  WatchedCluster cluster(84, false, {5, 1, 3});
  cluster.member(0).node->block_reactor(cluster.index_of(0, kStuckGroup), 100s);
  cluster.world().run_for(63s);
  EXPECT_TRUE(cluster.leads_elsewhere(kHealthyGroup));
}

TEST(Partitions, ACrashIsNoticedAfterTheNodesHeartbeatHasStopped) {
  WatchedCluster cluster(85, false, {5, 1, 3});
  cluster.member(0).node->block_reactor(cluster.index_of(0, kStuckGroup), 100s);
  cluster.world().run_for(20s);
  ASSERT_TRUE(cluster.member(0).host->leads(kHealthyGroup));
  cluster.crash(0);
  cluster.world().run_for(2s);
  EXPECT_TRUE(cluster.all_led());
}

TEST(Partitions, AnIdleClusterSendsNoMoreThanWithOneReactor) {
  const auto idle_frames = [](unsigned reactors) {
    WatchedCluster cluster(86, false, {reactors, reactors, reactors});
    const auto sent = [&] {
      u64 sum = 0;
      for (const HostCluster::Reactor& own : cluster.member(0).reactors)
        sum += own.client->stats().frames_sent;
      return sum;
    };
    const u64 before = sent();
    cluster.world().run_for(10s);
    return sent() - before;
  };
  const u64 with_one = idle_frames(1);
  EXPECT_GE(with_one, 200U);
  EXPECT_LE(idle_frames(17), with_one);
}

TEST(Partitions, NothingIsLostInCrashesWithOtherReactorCounts) {
  for (u64 seed = 90; seed < 94; ++seed) {
    HostCluster cluster(seed);
    cluster.options.log_file_bytes = cluster.options.log_keep_bytes = 64_KiB;
    cluster.options.cache_bytes = 1_KiB;
    sim::RandomStream random(seed, "partitions");
    const auto boot = [&](int i) {
      cluster.member(i).node->set_reactors(static_cast<unsigned>(random.between(1, 6)));
      cluster.member(i).main_receives_all = random.between(0, 2) == 0;
      cluster.boot(i);
      cluster.start_workload(i, 100);
    };
    for (int i = 0; i < 3; ++i) boot(i);
    ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 10s));
    for (int round = 0; round < 10; ++round) {
      const int i = static_cast<int>(random.between(0, 2));
      sim::Node& node = *cluster.member(i).node;
      node.block_reactor(static_cast<unsigned>(random.between(0, node.reactors() - 1)),
                         random.between_times(1ms, 4s));
      cluster.world().run_for(random.between_times(1ms, 1s));
      if (round % 2 == 0) continue;
      const int crashed = static_cast<int>(random.between(0, 2));
      cluster.crash(crashed);
      cluster.world().run_for(random.between_times(1ms, 1s));
      boot(crashed);
    }
    cluster.stop_workload();
    cluster.world().run_for(5s);
    EXPECT_TRUE(cluster.reach(&HostCluster::converged, 30s)) << seed;
    EXPECT_GT(cluster.acknowledged(), 200U) << seed;
    EXPECT_EQ(cluster.violation(), "") << seed;
  }
}

// Copies instead of encrypting, and notes its use.
struct NotingCipher final : store::Cipher {
  u32 version() const override { return newest; }
  KeyId new_key() const override { return {.version = newest}; }
  void apply_to_file(const KeyId&, u64, MutableByteSpan) const override {}
  void seal(const KeyId&, ByteSpan plain, MutableByteSpan sealed) const override {
    std::ranges::fill(sealed, std::byte{});
    std::ranges::copy(plain, sealed.begin());
    ++sealed_records;
  }
  bool open(const KeyId& key, ByteSpan sealed, MutableByteSpan plain) const override {
    std::ranges::copy(sealed.first(plain.size()), plain.begin());
    opened_with = key.version;
    return true;
  }
  u32 newest = 1;
  mutable u32 sealed_records = 0, opened_with = 0;
};

TEST(Partitions, ARecordThatWaitsDuringAKeyRotationGetsTheNewKey) {
  sim::World world(88);
  sim::Node& node = world.add_node("n");
  node.set_reactors(3);
  const auto cipher = std::make_shared<NotingCipher>();
  const RaftLog::Options options{.file_bytes = 64_KiB, .entry_bytes_max = 4_KiB, .cipher = cipher};
  LogWriter writer(node, sim::run(world, node, RaftLog::open(node, "raft", options)).value().value(), 1s);
  runtime::IoReactor& partition = *runtime::reactors_of(node).at(1);
  const GroupRecord record{ShardId{1}, {}, {}, {Entry{LogIndex{1}, Term{1}, EntryKind::noop, {}}}};
  node.block_reactor(0, 1s);
  runtime::Scope scope(partition.executor());
  scope.spawn([](runtime::Task<Result<void>> write) -> runtime::Task<void> {
    EXPECT_TRUE(co_await std::move(write));
  }(writer.write(&partition.executor(), {record})));
  world.run_for(500ms);
  EXPECT_EQ(cipher->sealed_records, 1U) << "encryption needs nothing of the log's reactor";
  cipher->newest = 2;
  world.run_for(1s);
  const RaftLog::Stored stored = sim::run(world, node, writer.log().read(ShardId{1}, LogIndex{1}))->value();
  EXPECT_TRUE(writer.decode(stored.record));
  EXPECT_EQ(cipher->opened_with, 2U);
}

TEST(Partitions, AGroupBelongsToItsReactor) {
  WatchedCluster cluster(89, false, {5, 1, 3});
  const Host& host = *cluster.member(0).host;
  cluster.member(0).node->executor().post_remote([&] { (void)host.leads(kStuckGroup); });
  EXPECT_DEATH(cluster.world().run_for(1s), "is_sibling_of_running");
}

TEST(Partitions, StopEndsTheWorkOfAllReactors) {
  WatchedCluster cluster(87, true, {5, 1, 3});
  HostCluster::Member& first = cluster.member(0);
  ASSERT_TRUE(sim::run(cluster.world(), *first.node, first.host->stop()));
  for (HostCluster::Reactor& own : first.reactors) own.scope.reset();
  first.host.reset();
  cluster.world().run_for(2s);  // its servers still get messages
  EXPECT_TRUE(cluster.all_led());
  EXPECT_EQ(cluster.violation(), "");
}

}  // namespace
}  // namespace claudefs::raft::testing
