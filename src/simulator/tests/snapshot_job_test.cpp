// Snapshot jobs on a small cluster whose servers restart. CFS_SNAPSHOT_SEEDS=FIRST-LAST runs other seeds.
#include "simulator/snapshot_job.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>

#include "base/log.h"
#include "base/mutant.h"
#include "meta/census.h"
#include "meta/hlc.h"
#include "sim/run.h"
#include "simulator/stage.h"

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
