// Jobs in a shared directory, on small clusters whose servers restart and whose directories split.
#include "simulator/shared_directory_job.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "base/log.h"
#include "base/mutant.h"
#include "sim/run.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace shared_directory_job_test {
using namespace std::chrono_literals;

// Returns the first violation.
std::string run_job(u64 seed, u64* contested_claims) {
  log::set_sink([](log::Level, std::string_view) {});
  Plan plan{.cluster = {.seed = seed, .servers = seed % 4 == 0 ? 3u : 1u, .clients = 0, .shards = 4}};
  plan.cluster.split_at = seed % 2 == 0 ? 12 : 0;
  plan.cluster.random_delegation = seed % 3 != 0;
  Cluster cluster(plan.cluster);
  Report report;
  const Trace trace;
  Workload workload(cluster, plan, report, trace);
  const Complain complain = [&](const std::string& why) { report.violations.push_back(why); };
  for (const auto& server : cluster.servers()) cluster.start_server(*server);
  sim::RandomStream random(seed, "restarts");
  SharedDirectoryJob job(cluster, "job", sim::RandomStream(seed, "job"), complain);
  for (int turn = 1; !job.has_ended(); ++turn) {
    if (turn == 36'000) return "the job does not end";
    cluster.world().run_for(20ms);
    if (random.between(0, 400) == 0 && cluster.all_serve())
      cluster.restart_server(*cluster.servers()[random.between(0, cluster.servers().size() - 1)]);
  }
  *contested_claims += job.contested_claims();
  if (!report.violations.empty()) return report.violations.front();
  cluster.world().run_for(15s);
  check_replicas(cluster, 20s, complain);
  sim::Node* const auditor = cluster.add_client().machine;
  (void)sim::run(cluster.world(), *auditor, check_with_fsck(&cluster, &workload, auditor));
  return report.violations.empty() ? "" : report.violations.front();
}

TEST(SharedDirectoryJobs, keep_their_promises) {
  u64 last = 6, contested_claims = 0;
  if (const char* seeds = std::getenv("CFS_SHARING_SEEDS")) last = std::strtoull(seeds, nullptr, 10);
  for (u64 seed = 1; seed <= last; ++seed) EXPECT_EQ(run_job(seed, &contested_claims), "") << "seed " << seed;
  EXPECT_GT(contested_claims, 0u);
}

#ifdef CLAUDEFS_MUTANTS
TEST(SharedDirectoryJobs, the_oracle_notices_seeded_bugs) {
  for (const char* bug : {"sharing_delegates_contested", "sharing_estimates_when_idle"}) {
    ASSERT_TRUE(Mutant::select(bug));
    bool is_noticed = false;
    for (u64 seed = 1, contested_claims = 0; seed <= 20 && !is_noticed; ++seed)
      is_noticed = !run_job(seed, &contested_claims).empty();
    EXPECT_TRUE(is_noticed) << bug;
  }
  Mutant::select("");
}
#endif

}  // namespace shared_directory_job_test
}  // namespace claudefs::simulator
