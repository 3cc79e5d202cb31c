// A fixed set of seeds, and some that once found a bug.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <map>
#include <set>
#include <utility>

#include "base/log.h"
#include "base/probe.h"
#include "meta/data_path.h"
#include "simulator/chaos.h"
#include "simulator/run.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

std::string text_of(const Plan& plan, const Report& report) {
  std::string out = plan.to_string();
  for (const std::string& violation : report.violations) out += "\n  " + violation;
  return out;
}

class Seeds : public ::testing::Test {
 protected:
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
  }
};

constexpr u64 kTooFewOperations = 10;

Report expect_no_violation(const Plan& plan) {
  Report report = run(plan);
  EXPECT_TRUE(report.violations.empty()) << text_of(plan, report);
  // ./check repeats this line in its summary.
  if (!report.namespace_unjudged.empty())
    fmt::print("not judged to the end: seed {}: {}\n", plan.seed, report.namespace_unjudged);
  return report;
}

Report expect_good(const Plan& plan) {
  Report report = expect_no_violation(plan);
  EXPECT_GT(report.operations, kTooFewOperations) << plan.to_string();
  return report;
}

// A seed's course changes with the code. So further seeds follow these plans, until runs that were judged to
// the end have reached each of the probes, which mark the circumstances of the bugs. A further seed may draw
// a plan with hardly any operations; its probes do not count.
void expect_reached(const std::vector<Plan>& plans, std::set<std::string> probes,
                    Plan (*draw)(u64) = draw_plan) {
  constexpr u64 kFurtherSeedsMax = 40;
  const auto judge = [&probes](const Plan& plan, Report (*check)(const Plan&)) {
#ifdef CLAUDEFS_MUTANTS
    std::map<std::string_view, u64> before;  // the counts are those of the process
    for (const Probe* probe : Probe::all()) before[probe->name()] = probe->hits();
    const Report report = check(plan);
    if (report.namespace_unjudged.empty() && report.operations > kTooFewOperations)
      std::erase_if(probes,
                    [&](const std::string& name) { return report.probes.at(name) > before.at(name); });
#else
    check(plan);
    probes.clear();  // this build has none
#endif
  };
  for (const Plan& plan : plans) judge(plan, expect_good);
  for (u64 seed = 1; seed <= kFurtherSeedsMax && !probes.empty(); ++seed)
    judge(draw(plans.back().seed + seed), expect_no_violation);
  EXPECT_TRUE(probes.empty()) << fmt::format("never reached: {}", fmt::join(probes, ", "));
}

TEST_F(Seeds, mixed_load) {
  for (const u64 seed : {1, 2, 5, 8}) expect_good(draw_plan(seed));
}

// The bugs were: mkdir when the first ids are taken; renames and unlinks of names that others change;
// attributes of directories that are just being made; a segment that was never sealed, because the clock that
// granted it had been ahead; the answer to a write that was older than a rename over the file; a transaction
// that was prepared by a clock that was ahead.
TEST_F(Seeds, that_once_found_bugs) {
  expect_reached({draw_dense_plan(4), draw_dense_plan(34), draw_plan(9), draw_plan(71), draw_plan(115)},
                 {"cluster_clock_overruled", "data_sealed_at_once", "meta_transaction_given_up"});
}

// Many hand-overs between clients that often pause for longer than their sessions live.
Plan draw_paused_writers_plan(u64 seed) {
  Plan plan = draw_dense_plan(seed);
  plan.cluster.clients = 3;
  plan.lanes = plan.rounds = 1;
  plan.round_time = 2min;
  plan.think_max = 5s;
  plan.handovers = 40;
  plan.fault_kinds = 1U << std::to_underlying(FaultKind::pause_client);
  plan.faults_most = 300;  // draws among all kinds, of which only these strike
  return plan;
}

// The bugs were: a notice that voids the answer to the kernel's question; a client that ends while it answers
// a recall; two questions of the kernel, of which the older gets older attributes; a session whose late
// request waits for the lease of its successor; a rename over two shards, of which one had fenced the
// session; a fenced client that read its lost write over a later one.
TEST_F(Seeds, whose_hand_overs_once_found_bugs) {
  std::vector<Plan> plans{draw_dense_plan(50)};
  for (const u64 seed : {10, 189, 210, 317, 526, 2072}) plans.push_back(draw_plan(seed));
  expect_reached(plans,
                 {"client_bytes_lost_with_session", "client_extends_kernel_size", "meta_fenced_by_recall",
                  "meta_fenced_query_refused"},
                 draw_paused_writers_plan);
}

// The bug was: a member that had lost part of its log was removed before it had everything again, and then
// waited for ever.
TEST_F(Seeds, whose_new_servers_once_found_bugs) {
  expect_reached({draw_dense_plan(274), draw_plan(19), draw_plan(1636)}, {"raft_rejoined_outside"});
}

// The bug was: all servers crashed, and the one that had lost its log started first and asked nobody.
TEST_F(Seeds, whose_damage_once_found_bugs) {
  expect_reached({draw_plan(186)}, {"raft_host_log_resumed", "raft_rejoined"});
}

// The oracles objected to what the manual allows: a read that missed the write of a paused client, which was
// committed under its next session; an upload that waited for stamps that a wrong clock had brought forward.
TEST_F(Seeds, that_once_misled_an_oracle) {
  expect_good(draw_plan(436'250'207));
  expect_good(draw_dense_plan(464'893'815));
}

// A cluster of the first release stores data, is upgraded, and chooses homes and strips outside TLS.
Plan draw_mixed_formats_plan(u64 seed) {
  Plan plan = draw_plan(seed);
  plan.cluster.older_servers = 7;
  plan.cluster.tls = true;
  plan.cluster.enrolled = plan.loses_all = false;
  plan.cluster.fabric.reset();
  plan.cluster.second_policy.encrypt = true;
  plan.cluster.flush_run_bytes = 256_KiB;
  plan.cluster.server_bytes = 2_GiB;
  plan.visitors = plan.nfs_users = 0;
  plan.large_write_max = 1_MiB;
  plan.rounds = 2;
  plan.key_changes = plan.limits = 0;
  plan.round_time = 40s;
  plan.think_max = 4s;
  plan.faults.segment_corrupted = plan.damage.segment_corrupted = 500;
  return plan;
}

TEST_F(Seeds, with_old_and_new_formats_and_corruption_in_transit) {
  expect_reached({draw_mixed_formats_plan(1)}, {"data_home_chosen", "net_payload_bypasses_tls"},
                 draw_mixed_formats_plan);
}

TEST_F(Seeds, with_stripes_of_several_widths) {
  expect_reached({draw_wide_plan(1)}, {"data_restriped", "data_degraded_read"}, draw_wide_plan);
}

// Nothing in a build without probes.
std::optional<u64> hits_of([[maybe_unused]] std::string_view name) {
#ifdef CLAUDEFS_MUTANTS
  for (const Probe* probe : Probe::all())
    if (probe->name() == name) return probe->hits();
  ADD_FAILURE() << "no probe " << name;
#endif
  return std::nullopt;
}

// Random workloads read too little to meet a damaged strip in every run.
TEST_F(Seeds, strips_that_are_damaged_outside_tls_are_sent_again) {
  ClusterOptions options;
  options.older_servers = 7;
  options.tls = true;
  FileRig rig(options);
  const Buffer before = noise_for("before", 5_MiB), after = noise_for("after", 5_MiB);
  rig.write("before", before);
  for (const auto& server : rig.cluster.servers()) {
    server->reads = store::kNewestFormat;
    rig.cluster.restart_server(*server);
  }
  rig.world.run_for(1min);
  rig.mount(meta::kDefaultVolumeName);
  ASSERT_TRUE(rig.call(ShardId{0}, meta::SetDataPath{meta::kDataPathLevel, true}));
  rig.world.run_for(5s);
  rig.world.faults().segment_corrupted = 1000;
  rig.mount(meta::kDefaultVolumeName);
  rig.write("after", after);
  const std::optional<u64> hits = hits_of("data_read_repeated_with_checks");
  for (int reader = 0; reader < 2 || (hits && hits_of("data_read_repeated_with_checks") == hits); ++reader) {
    ASSERT_LT(reader, 20) << "no read was damaged";
    rig.mount(meta::kDefaultVolumeName);
    EXPECT_TRUE(rig.read("before") == before);
    EXPECT_TRUE(rig.read("after") == after);
  }
}

TEST_F(Seeds, one_seed_is_one_run) {
  const Plan plan = draw_plan(3);
  EXPECT_EQ(run(plan).trace_hash, run(plan).trace_hash);
}

TEST_F(Seeds, a_lie_to_the_oracle_is_noticed) {
  Plan plan = draw_dense_plan(5);
  plan.wrong_oracle = true;
  EXPECT_FALSE(run(plan).violations.empty());
}

}  // namespace
}  // namespace claudefs::simulator
