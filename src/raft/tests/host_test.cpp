// Goal: the host keeps its promises despite crashes of nodes, partitions, and followers that fall far behind.
#include <gtest/gtest.h>

#include "base/log.h"
#include "base/tests/with_mutant.h"
#include "host_cluster.h"
#include "seeds.h"

namespace claudefs::raft::testing {
namespace {

using namespace std::chrono_literals;

// Every crash ends connections, and the log need not report that.
const bool quiet = (log::set_level(log::Level::warn), true);

TEST(Host, LeadersSpreadAndServe) {
  HostCluster cluster(1);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 3s));
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(
      // Leaders are balanced every 5 s, after they have led for 5 s; a group that just misses a round is
      // moved in the next.
      16s);
  // There are 8 groups and 3 members. Each member leads the groups that prefer it.
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(cluster.leader_of(ShardId{g}), g % 3) << g;
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 5s));
  EXPECT_EQ(cluster.violation(), "");
  EXPECT_GT(cluster.acknowledged(), 500u);
}

// The remaining members stand for election at different times, at most one timeout after they stop trusting
// the old leader.
TEST(Host, FailsOverAtOnceAndTakesLeadersBack) {
  for (u64 seed = 1; seed <= std::max<u64>(6, seeds(12)); ++seed) {
    HostCluster cluster(seed);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    // Leaders are balanced every 5 s, after they have led for 5 s, one at a time.
    cluster.world().run_for(16s);
    ASSERT_TRUE(cluster.all_led());
    for (int i = 0; i < 3; ++i) cluster.start_workload(i);
    cluster.world().run_for(500ms);
    cluster.crash(0);
    EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 1200ms)) << seed;
    cluster.boot(0);
    cluster.start_workload(0);
    const auto back = [&] {
      return cluster.leader_of(ShardId{0}) == 0 && cluster.leader_of(ShardId{3}) == 0;
    };
    EXPECT_TRUE(cluster.world().run_until(back, 15s)) << seed;
    cluster.stop_workload();
    EXPECT_TRUE(cluster.reach(&HostCluster::converged, 5s)) << seed;
    EXPECT_EQ(cluster.violation(), "");
  }
}

// The group goes on without that replica, even if it led. A newer release there takes up where it stopped.
TEST(Host, AReplicaStopsAtACommandOfANewerRelease) {
  HostCluster cluster(5);
  cluster.member(2).unknown = "new";
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  cluster.world().run_for(16s);  // until every member leads the groups that prefer it
  const ShardId group{2};
  ASSERT_EQ(cluster.leader_of(group), 2);
  HostCluster::Member& older = cluster.member(2);
  const auto refused =
      sim::run(cluster.world(), *older.node, older.host->propose(group, Buffer::copy_of("new")));
  EXPECT_FALSE(refused->has_value());
  EXPECT_TRUE(older.host->status(group).stopped);
  const LogIndex stopped_at = older.machines.at(group)->applied();
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 3s));
  EXPECT_NE(cluster.leader_of(group), 2);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(5s);
  EXPECT_EQ(older.machines.at(group)->applied(), stopped_at);
  EXPECT_FALSE(older.host->status(ShardId{5}).stopped);
  cluster.stop_workload();
  cluster.world().run_for(1s);
  EXPECT_FALSE(cluster.converged());
  cluster.crash(2);
  older.unknown.clear();
  cluster.boot(2);
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 5s));
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Host, AFollowerFarBehindGetsASnapshot) {
  HostCluster cluster(3);
  cluster.options.log_file_bytes = 64_KiB;
  cluster.options.log_keep_bytes = 64_KiB;
  cluster.options.cache_bytes = 4_KiB;
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 3s));
  cluster.crash(2);
  for (int i = 0; i < 2; ++i) cluster.start_workload(i, 500);
  cluster.world().run_for(4s);
  cluster.boot(2);
  const auto installed = [&] {
    int sum = 0;
    for (auto& [group, machine] : cluster.member(2).machines) sum += machine->installs();
    return sum == HostCluster::kGroups;
  };
  EXPECT_TRUE(cluster.world().run_until(installed, 20s));
  cluster.world().run_for(2s);
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Host, ASnapshotWaitsForABatchThatIsBeingPrepared) {
  HostCluster cluster(3);
  cluster.options.log_file_bytes = 64_KiB;
  cluster.options.log_keep_bytes = 64_KiB;
  cluster.options.cache_bytes = 4_KiB;
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 3s));
  ASSERT_NE(cluster.leader_of(ShardId{0}), 2);
  ToyMachine& slow = *cluster.member(2).machines.at(ShardId{0});
  slow.blocked_on = &cluster.member(2).node->executor();
  for (int i = 0; i < 2; ++i) cluster.start_workload(i, 500);
  cluster.world().run_for(1s);
  cluster.world().isolate("n3");
  cluster.world().run_for(4s);
  cluster.stop_workload();
  cluster.world().heal();
  cluster.world().run_for(10s);
  EXPECT_EQ(slow.begun(), 0);
  slow.blocked_on = nullptr;
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 20s));
  EXPECT_EQ(slow.installs(), 1);
  EXPECT_EQ(cluster.violation(), "");
}

// Returns how many snapshots a follower needs while writes go on. More than the kept log arrives during each.
int snapshots_while_busy(u64 catch_up_log_bytes) {
  HostCluster cluster(3);
  cluster.options.log_file_bytes = 16_KiB;
  cluster.options.log_keep_bytes = 16_KiB;
  cluster.options.cache_bytes = 4_KiB;
  cluster.options.catch_up_log_bytes = [catch_up_log_bytes] { return catch_up_log_bytes; };
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 3s));
  cluster.crash(2);
  for (int i = 0; i < 2; ++i) cluster.start_workload(i, 200);
  cluster.world().run_for(3s);
  cluster.boot(2);
  for (auto& [group, machine] : cluster.member(2).machines)
    machine->refuses = 6;  // each makes it take longer
  cluster.start_workload(2, 200);
  cluster.world().run_for(8s);
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 60s));
  EXPECT_EQ(cluster.violation(), "");
  for (int i = 0; i < 2; ++i)  // a flush, because the log keeps what is not durable
    for (auto& [group, machine] : cluster.member(i).machines)
      cluster.member(i).disks[group] = machine->picture();
  cluster.world().run_for(2s);
  for (int i = 0; i < 2; ++i)
    EXPECT_LT(cluster.member(i).host->log_bytes(), 256_KiB) << "the log shrinks again";
  int installs = 0;
  for (auto& [group, machine] : cluster.member(2).machines) installs += machine->installs();
  return installs;
}

TEST(Host, ABusyGroupKeepsItsLogUntilASnapshotHasCaughtUp) {
  const int without = snapshots_while_busy(0), with = snapshots_while_busy(1_GiB);
  EXPECT_GT(without, HostCluster::kGroups);
  EXPECT_EQ(with, HostCluster::kGroups);
}

// An interrupted snapshot continues where it stopped, and damaged pieces are sent again. It is installed
// completely or not at all.
TEST(Host, SnapshotsSurviveInterruptionsAndDamage) {
  HostCluster cluster(4);
  cluster.options.balance_every = 0s;  // a new leader would start its snapshot again
  cluster.options.log_file_bytes = 64_KiB;
  cluster.options.log_keep_bytes = 64_KiB;
  cluster.options.cache_bytes = 4_KiB;
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 3s));
  cluster.crash(2);
  for (int i = 0; i < 2; ++i) cluster.start_workload(i, 500);
  cluster.world().run_for(6s);
  cluster.stop_workload();
  cluster.boot(2);
  for (auto& [group, machine] : cluster.member(2).machines) machine->refuses = 2;
  const auto count = [&](auto of) {
    int sum = 0;
    for (auto& [group, machine] : cluster.member(2).machines) sum += of(*machine);
    return sum;
  };
  const auto begun = [&] { return count([](ToyMachine& machine) { return machine.begun(); }); };
  const auto installed = [&] { return count([](ToyMachine& machine) { return machine.installs(); }); };
  ASSERT_TRUE(cluster.world().run_until([&] { return begun() >= 4; }, 20s));
  for (int i = 0; i < 3; ++i) {
    cluster.world().isolate("n3");
    cluster.world().run_for(300ms);  // too short for a new leader, which would start the snapshot again
    cluster.world().heal();
    cluster.world().run_for(20ms);
  }
  EXPECT_LT(installed(), HostCluster::kGroups);
  EXPECT_TRUE(cluster.world().run_until([&] { return installed() == HostCluster::kGroups; }, 60s));
  EXPECT_EQ(begun(), HostCluster::kGroups) << "a snapshot began anew";
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

// Random crashes and partitions under load. After they end, every member has everything that was
// acknowledged.
TEST(Host, KeepsEveryAcknowledgedWrite) {
  for (u64 seed = 1; seed <= std::max<u64>(6, seeds(24)); ++seed) {
    HostCluster cluster(seed);
    cluster.options.log_file_bytes = 128_KiB;
    cluster.options.log_keep_bytes = 128_KiB;
    cluster.options.cache_bytes = 2_KiB;
    sim::RandomStream random = cluster.world().stream("troubles");
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    for (int i = 0; i < 3; ++i) cluster.start_workload(i, 100);
    for (int round = 0; round < 6; ++round) {
      cluster.world().run_for(std::chrono::milliseconds(random.between(200, 1500)));
      const int victim = static_cast<int>(random.between(0, 2));
      if (random.between(0, 2) == 0) {
        cluster.world().isolate("n" + std::to_string(victim + 1));
        cluster.world().run_for(std::chrono::milliseconds(random.between(100, 2500)));
        cluster.world().heal();
      } else {
        cluster.crash(victim);
        cluster.world().run_for(std::chrono::milliseconds(random.between(0, 1500)));
        cluster.boot(victim);
        ASSERT_EQ(cluster.violation(), "") << "seed " << seed;
        cluster.start_workload(victim, 100);
      }
    }
    cluster.world().heal();
    cluster.world().run_for(3s);
    cluster.stop_workload();
    EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s)) << "seed " << seed;
    ASSERT_EQ(cluster.violation(), "") << "seed " << seed;
    EXPECT_GT(cluster.acknowledged(), 100u) << "seed " << seed;
  }
}

// A leader was paused and replaced. It must not answer a read before it knows that.
TEST(Host, APausedLeaderReadsNothingOld) {
  for (u64 seed = 1; seed <= seeds(36); ++seed) {
    HostCluster cluster(seed);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    for (int i = 0; i < 3; ++i) cluster.start_workload(i);
    for (int round = 0; round < 3; ++round) {
      cluster.world().run_for(2s);
      cluster.member(round).node->pause(2s);
      cluster.world().run_for(3s);
      ASSERT_EQ(cluster.violation(), "") << "seed " << seed;
    }
    EXPECT_GT(cluster.acknowledged(), 100u) << "seed " << seed;
  }
}

// A node must remember its vote after a crash. All nodes stop at a moment when a leader has its votes but no
// other node has an entry of its term. Then a node that has voted comes back.
TEST(Host, AVoteOutlivesACrash) {
  for (u64 seed = 1; seed <= seeds(60); ++seed) {
    HostCluster cluster(seed);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 5s));
    const ShardId group{0};
    const int old = cluster.leader_of(group);
    const Term before = cluster.member(old).host->status(group).term;
    cluster.crash(old);
    const int one = (old + 1) % 3, other = (old + 2) % 3;
    int elected = -1;
    const auto is_elected = [&] {
      for (const int i : {one, other}) {
        const GroupStatus status = cluster.member(i).host->status(group);
        if (status.term > before && status.leader_hint == NodeId{static_cast<u16>(i + 1)}) elected = i;
      }
      return elected >= 0;
    };
    ASSERT_TRUE(cluster.world().run_until(is_elected, 5s)) << "seed " << seed;
    const Term term = cluster.member(elected).host->status(group).term;
    cluster.crash(one);
    cluster.crash(other);
    const int voter = elected == one ? other : one;
    cluster.boot(voter);
    ASSERT_EQ(cluster.violation(), "");
    EXPECT_GE(cluster.member(voter).host->status(group).term, term) << "seed " << seed;
  }
}

TEST(Host, AnEmptyNodeTakesNoPartBeforeAllOthersAnswer) {
  HostCluster cluster(11);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  ASSERT_TRUE(cluster.reach(&HostCluster::all_led, 5s));
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(1s);
  cluster.lose_disk(0);
  cluster.crash(1);  // node 2 may not know yet what 0 and 1 have acknowledged
  cluster.boot(0);
  cluster.start_workload(0);
  cluster.world().run_for(5s);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(cluster.leader_of(ShardId{g}), -1) << g;
  cluster.boot(1);
  cluster.start_workload(1);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 5s));
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Host, ReplacedDisksAreFilledOneAfterTheOther) {
  HostCluster cluster(12);
  cluster.options.log_file_bytes = 64_KiB;
  cluster.options.log_keep_bytes = 64_KiB;
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i, 200);
  for (int victim = 0; victim < 3; ++victim) {
    cluster.world().run_for(1s);
    cluster.lose_disk(victim);
    cluster.boot(victim);
    cluster.start_workload(victim, 200);
    cluster.world().run_for(2s);
    // The node counts again, so another one may be away.
    const int other = (victim + 1) % 3;
    cluster.crash(other);
    EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s)) << victim;
    cluster.boot(other);
    cluster.start_workload(other, 200);
  }
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

// The log is damaged in the middle. The node continues from before the damage, asks the others, and gets the
// missing entries again.
TEST(Host, ADamagedLogIsMendedFromTheOthers) {
  for (u64 seed = 31; seed < 31 + seeds(12); ++seed) {
    HostCluster cluster(seed);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    for (int i = 0; i < 3; ++i) cluster.start_workload(i, 200);
    cluster.world().run_for(3s);
    cluster.crash(0);
    const HostCluster::Image before = cluster.image_of(0);
    std::string largest;
    for (const auto& [name, content] : before.files)
      if (largest.empty() || content.size() > before.files.at(largest).size()) largest = name;
    ASSERT_TRUE(cluster.member(0).node->flip_bit("raft/" + largest, 40'000 * (1 + seed % 3), 3));
    cluster.boot(0);
    ASSERT_EQ(cluster.violation(), "");
    cluster.start_workload(0, 200);
    cluster.world().run_for(3s);
    EXPECT_TRUE(cluster.member(0).host->is_whole()) << "not mended";
    // The node counts again. It also starts again while the damage is still in its file.
    cluster.crash(1);
    EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 4s));
    cluster.crash(0);
    cluster.boot(0);
    cluster.boot(1);
    EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 5s));
    EXPECT_TRUE(cluster.member(0).host->is_whole()) << "mended twice";
    cluster.stop_workload();
    EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s)) << seed;
    EXPECT_EQ(cluster.violation(), "");
  }
}

// A damaged file is found when it is read while the node runs. It is removed when the state machines have its
// content.
runtime::Task<void> verify_logs(Host& host, std::size_t& bad) {
  for (const store::LogFileInfo& file : host.log_files())
    bad += !co_await host.verify_log(file.number).result();
}
TEST(Host, ALogFileThatIsDamagedAtRestGoes) {
  for (const u64 at : {u64{20}, u64{5'000}}) {
    HostCluster cluster(41);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    for (int i = 0; i < 3; ++i) cluster.start_workload(i, 200);
    cluster.world().run_for(3s);
    HostCluster::Member& member = cluster.member(0);
    const auto damaged = [&] {
      std::size_t bad = 0;
      sim::run(cluster.world(), *member.node, verify_logs(*member.host, bad));
      return bad;
    };
    ASSERT_EQ(damaged(), 0u);
    const u32 last = member.host->log_files().back().number;
    ASSERT_TRUE(member.node->flip_bit(fmt::format("raft/{:08x}.log", last), at, 3));
    EXPECT_EQ(damaged(), 1u);
    cluster.world().run_for(5s);
    EXPECT_EQ(damaged(), 0u);
    EXPECT_GT(member.host->log_files().front().number, last);
    for (int i = 0; i < 3; ++i) cluster.crash(i);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(cluster.member(i).host->is_whole());
    cluster.stop_workload();
    EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
    EXPECT_EQ(cluster.violation(), "");
  }
}

TEST(Host, ARolledBackNodeIsRecognisedByItsLeaders) {
  HostCluster cluster(34);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i, 200);
  cluster.world().run_for(2s);
  cluster.crash(2);
  const HostCluster::Image old = cluster.image_of(2);
  cluster.boot(2);
  cluster.start_workload(2, 200);
  cluster.world().run_for(2s);
  cluster.crash(2);
  cluster.restore(2, old);
  cluster.boot(2);
  const auto doubts = [&] { return !cluster.member(2).host->is_whole(); };
  EXPECT_TRUE(cluster.world().run_until(doubts, 2s));
  cluster.start_workload(2, 200);
  cluster.world().run_for(3s);
  EXPECT_FALSE(doubts()) << "not filled again";
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

// Proposals under way are limited, in number and in bytes, for each group and for the node. A client that is
// told to wait gets its turn, and finished proposals make room, however they end.
TEST(Host, TooManyProposalsAreToldToWait) {
  HostCluster cluster(51);
  cluster.options.proposals_max = 20;
  cluster.options.proposal_bytes_max = 4_MiB;
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  cluster.world().run_for(11s);
  for (const u16 group : {0, 3, 6}) ASSERT_EQ(cluster.leader_of(ShardId{group}), 0);
  using Told = HostCluster::Told;
  cluster.world().isolate("n1");  // now nothing can be committed
  EXPECT_EQ(cluster.propose_at_once(0, ShardId{0}, 30, 100), (Told{20, 10}));
  EXPECT_EQ(cluster.propose_at_once(0, ShardId{0}, 5, 100), (Told{0, 5}));
  cluster.world().run_for(2s);
  EXPECT_FALSE(cluster.member(0).host->status(ShardId{0}).leader);
  cluster.world().heal();
  cluster.world().run_for(15s);
  for (const u16 group : {0, 3, 6}) ASSERT_EQ(cluster.leader_of(ShardId{group}), 0);
  cluster.world().isolate("n1");
  EXPECT_EQ(cluster.propose_at_once(0, ShardId{0}, 10, 4_MiB), (Told{7, 3}))
      << "32 MiB, and the lost ones count no more";
  EXPECT_EQ(cluster.propose_at_once(0, ShardId{3}, 10, 4_MiB), (Told{7, 3}));
  EXPECT_EQ(cluster.propose_at_once(0, ShardId{6}, 10, 4_MiB), (Told{1, 9})) << "64 MiB in all";
  cluster.world().run_for(2s);
  cluster.world().heal();
  cluster.world().run_for(15s);
  // Clients that retry get each command applied exactly once.
  ASSERT_EQ(cluster.leader_of(ShardId{0}), 0);
  for (int i = 0; i < 60; ++i)
    cluster.reactor_of(0, ShardId{0}).scope->spawn(cluster.write_patiently(0, ShardId{0}, 3));
  cluster.world().run_for(5s);
  EXPECT_EQ(cluster.patient(), 180u);
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 5s));
  EXPECT_EQ(cluster.violation(), "");
}

// A leader applies only entries that are in its own log, and answers only when its turn comes. So a slow node
// should not lead.
void expect_that_leaders_leave(const std::function<void(sim::Node&)>& slow, const char* what) {
  HostCluster cluster(61);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  cluster.world().run_for(11s);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(1s);
  const auto leads = [&] {
    int count = 0;
    for (u16 g = 0; g < HostCluster::kGroups; ++g) count += cluster.leader_of(ShardId{g}) == 0;
    return count;
  };
  const auto reach = [&](int count, runtime::Duration limit) {
    const runtime::Instant end = cluster.world().now() + limit;
    while ((leads() != count || !cluster.all_led()) && cluster.world().now() < end)
      cluster.world().run_for(50ms);
    return leads();
  };
  ASSERT_EQ(leads(), 3);
  slow(*cluster.member(0).node);
  EXPECT_EQ(reach(0, 5s), 0) << what;
  // The slow node gets no leadership back, although its groups prefer it. The other leaders stay where they
  // are.
  cluster.world().run_for(1s);
  std::vector<Term> terms;
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    terms.push_back(cluster.member(1).host->status(ShardId{g}).term);
  cluster.world().run_for(7s);
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    EXPECT_EQ(cluster.member(1).host->status(ShardId{g}).term, terms[g]) << what << " " << g;
  cluster.member(0).node->set_disk_faults(std::nullopt);
  cluster.member(0).node->slow_down(1);
  EXPECT_EQ(reach(3, 30s), 3) << what;
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Host, LeadersLeaveASlowNode) {
  const auto disk = [](runtime::Duration delay) {
    return [delay](sim::Node& node) {
      sim::FaultOptions slow;
      slow.disk_delay_min = slow.disk_delay_max = delay;
      node.set_disk_faults(slow);
    };
  };
  expect_that_leaders_leave(disk(60ms), "a slow disk");
  expect_that_leaders_leave(disk(5s), "a disk that hangs");
  expect_that_leaders_leave([](sim::Node& node) { node.slow_down(8192); }, "a slow processor");
}

TEST(Host, AStalledStoreGetsNoWritesAndItsGroupsContinueElsewhere) {
  HostCluster cluster(64, {});
  const auto stalled = std::make_shared<bool>(false);
  for (const int i : {1, 2}) cluster.boot(i);
  cluster.options.is_store_stalled = [stalled] { return *stalled; };
  cluster.boot(0);
  cluster.world().run_for(15s);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(1s);
  const auto status = [&] { return cluster.member(0).host->status(ShardId{0}); };
  const GroupStatus before = status();
  ASSERT_TRUE(before.leader);

  *stalled = true;
  cluster.world().run_for(1500ms);  // longer than any election timeout
  EXPECT_EQ(status().term, before.term);
  cluster.world().run_for(4s);
  EXPECT_GT(cluster.leader_of(ShardId{0}), 0);
  EXPECT_LE(status().applied, before.applied);

  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 40s)) << "the pause has a limit";
  EXPECT_GE(cluster.member(0).host->store_stalled_for(), 30s);
  *stalled = false;
  cluster.world().run_for(1s);
  EXPECT_EQ(cluster.member(0).host->store_stalled_for(), 0s);
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Host, ANodeThatCannotKeepItsStateLeavesItsGroups) {
  HostCluster cluster(63, {});
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  cluster.world().run_for(15s);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.member(0).host->disk_failed({Errc::not_found, "the directory is gone"});
  EXPECT_EQ(cluster.member(0).host->failure()->code, Errc::not_found);
  cluster.world().run_for(3s);
  const u64 before = cluster.acknowledged();
  cluster.world().run_for(5s);
  EXPECT_GT(cluster.acknowledged(), before + 20);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) {
    EXPECT_GT(cluster.leader_of(ShardId{g}), 0) << g;
    EXPECT_FALSE(cluster.member(0).host->holds_lease(ShardId{g})) << g;
  }
  EXPECT_EQ(cluster.violation(), "");
}

// No node is faster, so no leader moves.
TEST(Host, LeadersStayWhereAllDisksAreSlow) {
  sim::FaultOptions slow;
  slow.disk_delay_min = 20ms;
  slow.disk_delay_max = 60ms;
  HostCluster cluster(62, slow);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  cluster.world().run_for(15s);
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(20s);
  for (u16 g = 0; g < HostCluster::kGroups; ++g) EXPECT_EQ(cluster.leader_of(ShardId{g}), g % 3) << g;
  EXPECT_GT(cluster.acknowledged(), 100u);
  EXPECT_EQ(cluster.violation(), "");
}

TEST(Host, ANodeWhoseLogDiesStopsLeading) {
  HostCluster cluster(5);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  cluster.world().run_for(16s);  // leaders are balanced every 5 s, after they have led for 5 s, one at a time
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  ASSERT_EQ(cluster.leader_of(ShardId{0}), 0);
  cluster.member(0).node->fail_flushes(1);
  const auto moved = [&] { return cluster.all_led() && cluster.leader_of(ShardId{0}) > 0; };
  EXPECT_TRUE(cluster.world().run_until(moved, 3s));
  cluster.crash(0);
  cluster.boot(0);
  cluster.world().run_for(1s);
  cluster.stop_workload();
  EXPECT_TRUE(cluster.reach(&HostCluster::converged, 5s));
  EXPECT_EQ(cluster.violation(), "");
}

// Quiescent groups cost only one heartbeat per pair of nodes, and fail over as fast as busy ones.
TEST(Host, IdleGroupsFallSilentAndFailOver) {
  HostCluster cluster(21);
  for (int i = 0; i < 3; ++i) cluster.boot(i);
  const auto silent = [&] {
    for (int i = 0; i < 3; ++i)
      for (u16 g = 0; g < HostCluster::kGroups; ++g)
        if (cluster.is_up(i) && !cluster.member(i).host->status(ShardId{g}).quiescent) return false;
    return true;
  };
  cluster.world().run_for(15s);  // time to spread the leaders
  ASSERT_TRUE(silent());
  cluster.world().run_for(20s);
  EXPECT_TRUE(silent());
  EXPECT_TRUE(cluster.all_led());
  for (u16 g = 0; g < HostCluster::kGroups; ++g)
    EXPECT_TRUE(cluster.member(g % 3).host->status(ShardId{g}).lagging.empty());
  cluster.crash(0);
  EXPECT_TRUE(cluster.reach(&HostCluster::all_led, 1500ms));
  cluster.boot(0);
  cluster.world().run_for(20s);
  EXPECT_TRUE(silent());
  for (int i = 0; i < 3; ++i) cluster.start_workload(i);
  cluster.world().run_for(1s);
  EXPECT_GT(cluster.acknowledged(), 100u);
  cluster.stop_workload();
  EXPECT_TRUE(cluster.world().run_until([&] { return cluster.converged() && silent(); }, 10s));
  EXPECT_EQ(cluster.violation(), "");
}

// A silent shard prolongs no leases of clients. If reads left it silent, no client could cache anything.
TEST(Host, AReadWakesAGroupOfOne) {
  HostCluster cluster(22, {}, 1);
  cluster.founders = 1;
  cluster.boot(0);
  cluster.world().run_for(10s);
  Host& host = *cluster.member(0).host;
  ASSERT_TRUE(host.status(ShardId{0}).quiescent);
  const auto read = sim::run(cluster.world(), *cluster.member(0).node, host.read_barrier(ShardId{0}));
  ASSERT_TRUE(read && *read);
  cluster.world().run_for(1s);
  EXPECT_FALSE(host.status(ShardId{0}).quiescent);
  EXPECT_TRUE(host.status(ShardId{1}).quiescent);
  cluster.world().run_for(5s);
  EXPECT_TRUE(host.status(ShardId{0}).quiescent);
}

TEST(Host, OneSeedHasOneHistory) {
  const auto life = [] {
    HostCluster cluster(77);
    for (int i = 0; i < 3; ++i) cluster.boot(i);
    for (int i = 0; i < 3; ++i) cluster.start_workload(i);
    cluster.world().run_for(2s);
    cluster.crash(1);
    cluster.world().run_for(1s);
    return cluster.world().trace_hash();
  };
  EXPECT_EQ(life(), life());
}

}  // namespace
}  // namespace claudefs::raft::testing
