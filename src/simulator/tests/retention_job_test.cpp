// Retention jobs on a small cluster whose servers restart, and what clocks and split directories do to
// protection.
#include "simulator/retention_job.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "base/mutant.h"
#include "simulator/stage.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace retention_job_test {
using namespace std::chrono_literals;

// Returns the first violation.
std::string run_job(u64 seed) {
  log::set_sink([](log::Level, std::string_view) {});
  const Plan plan{.cluster = {.seed = seed,
                              .servers = seed % 2 == 0 ? 3u : 1u,
                              .clients = 0,
                              .shards = 4,
                              .trash = seed % 5 == 0,
                              .split_at = seed % 3 == 0 ? 2u : 0u}};
  Cluster cluster(plan.cluster);
  Report report;
  const Trace trace;
  Workload workload(cluster, plan, report, trace);
  const Complain complain = [&](const std::string& why) { report.violations.push_back(why); };
  for (const auto& server : cluster.servers()) cluster.start_server(*server);
  sim::RandomStream random(seed, "restarts");
  RetentionJob job(cluster, "job", sim::RandomStream(seed, "job"), complain);
  for (int turn = 1; !job.outcome() && report.violations.empty(); ++turn) {
    if (turn == 36'000) return "the job does not end";
    cluster.world().run_for(100ms);
    // In the first minutes only: a new leader applies no defaults for 30 s.
    if (turn < 1200 && random.between(0, 150) == 0 && cluster.all_serve())
      cluster.restart_server(*cluster.servers()[random.between(0, cluster.servers().size() - 1)]);
  }
  if (!report.violations.empty()) return report.violations.front();
  if (!*job.outcome()) return job.outcome()->error().to_string();
  cluster.world().run_for(15s);
  check_replicas(cluster, 20s, complain);
  sim::Node* const auditor = cluster.add_client().machine;
  (void)sim::run(cluster.world(), *auditor, check_with_fsck(&cluster, &workload, auditor));
  return report.violations.empty() ? "" : report.violations.front();
}

TEST(RetentionJobs, keep_their_promises) {
  u64 last = 8;
  if (const char* seeds = std::getenv("CFS_RETENTION_SEEDS")) last = std::strtoull(seeds, nullptr, 10);
#ifdef CLAUDEFS_MUTANTS
  if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) Mutant::select(bug);
#endif
  for (u64 seed = 1; seed <= last; ++seed) ASSERT_EQ(run_job(seed), "") << "seed " << seed;
}

struct RetentionRig : FileRig {
  explicit RetentionRig(ClusterOptions options) : FileRig(std::move(options)) {
    EXPECT_TRUE(call(ShardId{0}, meta::SetRetentionPolicy{meta::kDefaultVolume, {.enabled = true}}));
  }
  Result<void> set(InodeId inode, meta::RetentionChange change) {
    return run(client::set_retention(files(), inode, change));
  }
  bool is_retained(const std::string& name) { return meta::is_retained(find(name).value()); }
  void jump_all_clocks(runtime::Duration by) {
    for (const auto& server : cluster.servers()) server->machine->jump_clock(by);
    world.run_for(10s);
  }
};

TEST(RetentionClock, setting_all_clocks_ahead_ends_no_period) {
  RetentionRig rig({.servers = 3, .clients = 0, .shards = 2});
  const InodeId file = rig.write("file", noise_for("file", 20'000));
  ASSERT_TRUE(rig.set(file, {.mode = meta::RetentionMode::compliance, .seconds = 200}));
  rig.jump_all_clocks(48h);
  for (const auto& server : rig.cluster.servers()) rig.cluster.restart_server(*server);
  rig.world.run_for(20s);
  rig.mount(meta::kDefaultVolumeName);
  // By the new date this is an extension.
  ASSERT_TRUE(rig.set(file, {.seconds = 1}));
  rig.world.run_for(130s);
  EXPECT_EQ(rig.run(rig.files().unlink(rig.root(), "file", {})).error().code, Errc::not_permitted);
  EXPECT_EQ(rig.read("file"), noise_for("file", 20'000));
  rig.world.run_for(120s);
  EXPECT_TRUE(rig.run(rig.files().unlink(rig.root(), "file", {})));
}

TEST(RetentionClock, a_period_also_lasts_until_its_date) {
  RetentionRig rig({.servers = 1, .clients = 0, .shards = 1});
  const InodeId file = rig.write("file", noise_for("file", 100));
  ASSERT_TRUE(rig.set(file, {.seconds = 30}));
  rig.jump_all_clocks(-100s);
  rig.world.run_for(60s);
  EXPECT_TRUE(rig.is_retained("file"));
  rig.world.run_for(120s);
  EXPECT_FALSE(rig.is_retained("file"));
}

TEST(ChattrFlags, hold_in_every_fragment_of_a_directory) {
  RetentionRig rig({.servers = 1, .clients = 0, .shards = 4, .split_at = 4});
  const auto create = [&](int n) {
    return rig.run(
        rig.files().make_node({.parent = rig.root(), .name = fmt::format("f{}", n), .mode = 0644}));
  };
  const auto remove = [&](int n) {
    return rig.run(rig.files().unlink(rig.root(), fmt::format("f{}", n), {}));
  };
  ASSERT_TRUE(rig.set(rig.root(), {.append_only = true}));
  for (int n = 0; n < 40; ++n) ASSERT_TRUE(create(n));
  rig.world.run_for(30s);
  ASSERT_GT(rig.call(ShardId{0}, meta::ReadFragments{rig.root()}).value().fragments.size(), 1u);
  for (int n = 0; n < 40; ++n) ASSERT_EQ(remove(n).error().code, Errc::not_permitted);
  ASSERT_TRUE(rig.set(rig.root(), {.immutable = true, .append_only = false}));
  for (int n = 40; n < 80; ++n) ASSERT_EQ(create(n).error().code, Errc::not_permitted);
  ASSERT_TRUE(rig.set(rig.root(), {.immutable = false}));
  for (int n = 0; n < 40; ++n) ASSERT_TRUE(remove(n));
}

}  // namespace retention_job_test
}  // namespace claudefs::simulator
