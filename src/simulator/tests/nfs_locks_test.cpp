// Goal: NFS locks and deny modes hold while gateways crash and clients fall silent. Method: a run that is
// long enough for leases to expire, with little other work.
#include <gtest/gtest.h>

#include "base/tests/with_mutant.h"
#include "simulator/run.h"

namespace claudefs::simulator {
namespace nfs_locks_test {

TEST(SimulatedNfsLocks, hold_and_stay_lost) {
  Plan plan;
  plan.seed = plan.cluster.seed = 1;
  plan.cluster.servers = plan.cluster.clients = plan.cluster.shards = 1;
  plan.cluster.second_volume = true;
  plan.lanes = plan.rounds = 1;
  plan.round_time = std::chrono::minutes(8);
  plan.think_max = std::chrono::minutes(1);
  plan.nfs_users = 3;
  Report report = run(plan);
  EXPECT_EQ(report.violations, std::vector<std::string>());
#ifdef CLAUDEFS_MUTANTS  // other builds have no probes
  EXPECT_GT(report.probes["sim_nfs_lock_reclaimed"], 0u);
#endif
}

}  // namespace nfs_locks_test
}  // namespace claudefs::simulator
