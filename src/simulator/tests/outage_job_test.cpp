// Outage jobs on a small cluster whose servers restart. CFS_OUTAGE_SEEDS=FIRST-LAST runs other seeds.
#include "simulator/outage_job.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>

#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

// Returns the first violation.
std::string run_outage_jobs(u64 seed) {
  if (std::getenv("CFS_OUTAGE_LOG") == nullptr) log::set_sink([](log::Level, std::string_view) {});
  Cluster cluster({.seed = seed,
                   .servers = seed % 2 == 0 ? 3u : 1u,
                   .clients = 0,
                   .shards = 3,
                   .split_at = seed % 3 == 0 ? 6u : 0u});
  for (const auto& server : cluster.servers()) cluster.start_server(*server);
  std::string violation;
  sim::RandomStream random(seed, "outages");
  OutageJob job(cluster, "job", sim::RandomStream(seed, "job"), [&](const std::string& why) {
    if (violation.empty()) violation = why;
  });
  for (int second = 1; !job.is_done() && violation.empty(); ++second) {
    if (second == 3600) return "the job does not end";
    cluster.world().run_for(1s);
    if (random.between(0, 40) == 0 && cluster.all_serve())
      cluster.restart_server(*cluster.servers()[random.between(0, cluster.servers().size() - 1)]);
  }
  return violation;
}

TEST(OutageJobs, a_living_client_loses_nothing) {
  unsigned first = 1, last = 10;
  if (const char* seeds = std::getenv("CFS_OUTAGE_SEEDS"))
    ASSERT_EQ(std::sscanf(seeds, "%u-%u", &first, &last), 2);
  for (u64 seed = first; seed <= last; ++seed) EXPECT_EQ(run_outage_jobs(seed), "") << "seed " << seed;
}

#ifdef CLAUDEFS_MUTANTS
TEST(OutageJobs, the_oracle_notices_seeded_bugs) {
  for (const char* bug : {"replay_skipped", "replay_applies_twice", "replay_ignores_conflicts",
                          "replay_drops_conflicts", "replay_hides_lost_lock"}) {
    ASSERT_TRUE(Mutant::select(bug));
    u64 seed = 1;
    while (seed < 400 && run_outage_jobs(seed).empty()) seed += 2;
    Mutant::select("");
    EXPECT_LT(seed, 400u) << bug;
  }
}
#endif

}  // namespace
}  // namespace claudefs::simulator
