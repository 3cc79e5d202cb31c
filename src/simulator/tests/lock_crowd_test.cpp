// Goal: locks exclude, waiters are served in order, and none sleeps while the lock is free, under all faults.
// Method: the faults of dense plans, with lanes that compete for the locks of one file.
#include <gtest/gtest.h>

#include "base/log.h"
#include "base/tests/with_mutant.h"
#include "simulator/chaos.h"
#include "simulator/run.h"

namespace claudefs::simulator {
namespace lock_crowd_test {

Plan crowd_plan(u64 seed) {
  Plan plan = draw_dense_plan(seed);
  plan.lock_crowd = true;
  plan.cluster.clients = 3;
  plan.lanes = 3;
  plan.names = plan.rounds = 1;
  plan.round_time = std::chrono::seconds(30);
  plan.think_max = std::chrono::milliseconds(500);
  plan.fault_kinds |= 1u << static_cast<u32>(FaultKind::crash_client);
  plan.faults_most = std::max(plan.faults_most, 8u);
  plan.jobs = plan.handovers = 0;
  return plan;
}

// The mounts pass the file around in slices. In every third plan, one of them uses only the queue.
Plan brief_plan(u64 seed) {
  Plan plan = crowd_plan(seed);
  plan.cluster.fast_names = seed % 3 == 0 ? 0b011 : 0b111;
  plan.lock_hold_max = std::chrono::milliseconds(seed % 2 == 0 ? 20 : 150);
  plan.think_max = std::chrono::seconds(2);
  plan.round_time = std::chrono::seconds(15);
  return plan;
}

void run_crowds(Plan (*plan_of)(u64), Report& report) {
  log::set_sink([](log::Level, std::string_view) {});
  const char* const more = std::getenv("CLAUDEFS_LOCK_SEEDS");
  for (u64 seed = 1; seed <= (more != nullptr ? std::stoull(more) : 8); ++seed) {
    report = run(plan_of(seed));
    ASSERT_EQ(report.violations, std::vector<std::string>()) << "seed " << seed;
  }
}

TEST(LockCrowds, are_served_in_order_under_faults) {
  Report report;
  run_crowds(crowd_plan, report);
#ifdef CLAUDEFS_MUTANTS  // other builds have no probes
  EXPECT_GT(report.probes["sim_lock_order_judged"], 100u);
  EXPECT_GT(report.probes["meta_lock_place_restored"], 0u);
#endif
}

TEST(LockCrowds, pass_the_file_around_under_faults) {
  Report report;
  run_crowds(brief_plan, report);
#ifdef CLAUDEFS_MUTANTS
  for (const char* probe :
       {"meta_slice_granted", "meta_slice_refused", "client_recall_put_off", "client_lock_steps_withdrawn"})
    EXPECT_GT(report.probes[probe], 0u) << probe;
#endif
}

}  // namespace lock_crowd_test
}  // namespace claudefs::simulator
