// Snapshot jobs on a small cluster whose servers restart. CFS_SNAPSHOT_SEEDS=FIRST-LAST runs other seeds.
#include "simulator/snapshot_job.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>

#include "base/log.h"
#include "base/mutant.h"
#include "meta/census.h"
#include "meta/commands.h"
#include "meta/hlc.h"
#include "sim/run.h"
#include "simulator/stage.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {
using namespace std::chrono_literals;

// As a leader with a fast clock would leave it.
runtime::Task<void> put_clock_ahead(node::Node* node, ShardId shard) {
  const meta::CommandEntry nothing{meta::TrimFeed::kKind,
                                   meta::hlc_after(meta::hlc_of(node->env().wall_now()), 300),
                                   {},
                                   wire::encode(meta::TrimFeed())};
  (void)co_await node->raft().propose(shard, wire::encode(nothing));
}

// Returns the first violation.
std::string run_snapshot_job(u64 seed) {
  if (std::getenv("CFS_SNAPSHOT_LOG") == nullptr) log::set_sink([](log::Level, std::string_view) {});
  const Plan plan{.cluster = {.seed = seed,
                              .servers = seed % 2 == 0 ? 3u : 1u,
                              .clients = 0,
                              .shards = 4,
                              .trash = seed % 5 == 0,
                              .split_at = seed % 3 == 0 ? 4u : 0u}};
  Cluster cluster(plan.cluster);
  if (seed % 2 == 0) cluster.world().faults().slow_segment = 50'000;  // commits arrive after a freeze
  Report report;
  const Trace trace;
  Workload workload(cluster, plan, report, trace);
  const Complain complain = [&](const std::string& why) { report.violations.push_back(why); };
  for (const auto& server : cluster.servers()) cluster.start_server(*server);
  sim::RandomStream random(seed, "restarts");
  SnapshotJob job(cluster, "job", sim::RandomStream(seed, "job"), complain);
  for (int turn = 1; !job.outcome() && report.violations.empty(); ++turn) {
    if (turn == 36'000) return "the job does not end";
    cluster.world().run_for(100ms);
    if (Server& first = *cluster.servers()[0]; seed % 4 == 3 && first.serves())
      first.scope->spawn(put_clock_ahead(first.node.get(), ShardId{static_cast<u16>(turn / 7 % 4)}));
    if (random.between(0, 100) == 0 && cluster.all_serve())
      cluster.restart_server(*cluster.servers()[random.between(0, cluster.servers().size() - 1)]);
  }
  if (!report.violations.empty()) return report.violations.front();
  if (!*job.outcome()) return job.outcome()->error().to_string();

  cluster.world().run_for(15s);
  check_references(cluster, 20s, complain);
  check_quota(cluster, complain);
  check_replicas(cluster, 20s, complain);
  for (u16 shard = 0; shard < plan.cluster.shards; ++shard)
    if (meta::take_census(cluster.machine(*cluster.servers()[0], ShardId{shard})->reader()).history != 0)
      complain("rows of deleted snapshots stay");
  sim::Node* const auditor = cluster.add_client().machine;
  (void)sim::run(cluster.world(), *auditor, check_with_fsck(&cluster, &workload, auditor));
  return report.violations.empty() ? "" : report.violations.front();
}

TEST(ManySnapshots, ten_thousand_are_listed_read_compared_and_deleted) {
  constexpr std::size_t kCount = 10'000;
  FileRig rig({.servers = 1, .clients = 0, .shards = 2});
  const client::SnapshotAdmin admin{*rig.machines.back().node, rig.machines.back().mount->router(),
                                    rig.files()};
  std::vector<meta::SnapshotId> ids;
  for (std::size_t i = 0; i < kCount; ++i) {
    if (i % 100 == 0) rig.write(std::to_string(i), Buffer::copy_of("content"));
    ids.push_back(rig.run(admin.create(std::to_string(i))).value().ref.id);
  }
  EXPECT_EQ(rig.run(admin.list()).value().size(), kCount);
  EXPECT_TRUE(rig.run(rig.files().resolve(".snapshots/5000/5000")));
  EXPECT_FALSE(rig.run(rig.files().resolve(".snapshots/4999/5000")));
  EXPECT_EQ(rig.run(admin.diff("0", "9999")).value().size(), 99u);
  ASSERT_TRUE(rig.run(admin.remove(ids)));
  rig.world.run_for(60s);
  EXPECT_TRUE(rig.run(admin.list()).value().empty());
}

// The test is the coordinator, and its commit is slow to arrive.
TEST(SnapshotJobs, include_a_decided_transaction) {
  FileRig rig({.servers = 1, .clients = 0, .shards = 2});
  const InodeId file = rig.write("file", Buffer::copy_of("content"));
  ExtraMachine& machine = rig.machines.back();
  const meta::Prepare link{
      .txn = TxnId{1},
      .coordinator = ShardId{1},
      .step = 1,
      .parts = {meta::AdjustLinks{file, 1},
                meta::ChangeDentry{rig.root(), "late", {}, file, meta::FileType::regular}}};
  ASSERT_EQ(rig.call({}, link).value().code, Errc::ok);
  const auto commit = [](ExtraMachine* from, TxnId txn) -> runtime::Task<void> {
    co_await from->node->executor().sleep(500ms);
    const meta::CommandEntry message{
        meta::CommitTransaction::kKind, {}, {}, wire::encode(meta::CommitTransaction{txn})};
    const meta::Deliver deliver{.source = ShardId{1}, .first = 1, .messages = {message}};
    EXPECT_TRUE(co_await from->mount->router().call(ShardId{0}, deliver));
  };
  machine.scope->spawn(commit(&machine, link.txn));
  ASSERT_TRUE(rig.call({}, meta::CreateSnapshot{.volume = meta::kDefaultVolume, .name = "s"}));
  rig.world.run_for(2s);
  EXPECT_TRUE(rig.run(rig.files().resolve(".snapshots/s/late")));
}

TEST(SnapshotJobs, keep_their_promises) {
  unsigned first = 1, last = 12;
  if (const char* seeds = std::getenv("CFS_SNAPSHOT_SEEDS"))
    ASSERT_EQ(std::sscanf(seeds, "%u-%u", &first, &last), 2);
#ifdef CLAUDEFS_MUTANTS
  if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) {
    Mutant::select(bug);
    last = 1000;
  }
#endif
  for (u64 seed = first; seed <= last; ++seed) ASSERT_EQ(run_snapshot_job(seed), "") << "seed " << seed;
}

}  // namespace
}  // namespace claudefs::simulator
