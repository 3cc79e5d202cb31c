// A fixed set of seeds, and some that once found a bug.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "base/log.h"
#include "simulator/run.h"

namespace claudefs::simulator {
namespace {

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

void expect_good(const Plan& plan) {
  const Report report = run(plan);
  EXPECT_TRUE(report.violations.empty()) << text_of(plan, report);
  EXPECT_GT(report.operations, 10u);
  // ./check repeats this line in its summary.
  if (!report.namespace_unjudged.empty())
    fmt::print("not judged to the end: seed {}: {}\n", plan.seed, report.namespace_unjudged);
}

TEST_F(Seeds, mixed_load) {
  for (const u64 seed : {1, 2, 5, 8}) expect_good(draw_plan(seed));
}

// The bugs were: mkdir when the first ids are taken; renames and unlinks of names that others change;
// attributes of directories that are just being made; a segment that was never sealed, because the clock that
// granted it had been ahead; the answer to a write that was older than a rename over the file; a transaction
// that was prepared by a clock that was ahead.
TEST_F(Seeds, that_once_found_bugs) {
  for (const u64 seed : {4, 34}) expect_good(draw_dense_plan(seed));
  for (const u64 seed : {9, 71, 115}) expect_good(draw_plan(seed));
}

// The bugs were: a notice that voids the answer to the kernel's question; a client that ends while it answers
// a recall; two questions of the kernel, of which the older gets older attributes; a session whose late
// request waits for the lease of its successor; a rename over two shards, of which one had fenced the
// session; a fenced client that read its lost write over a later one.
TEST_F(Seeds, whose_hand_overs_once_found_bugs) {
  for (const u64 seed : {10, 189, 210, 317, 526, 2072}) expect_good(draw_plan(seed));
  expect_good(draw_dense_plan(50));
}

// The bug was: a member that had lost part of its log was removed before it had everything again, and then
// waited for ever.
TEST_F(Seeds, whose_new_servers_once_found_bugs) {
  expect_good(draw_dense_plan(274));
  for (const u64 seed : {19, 1636}) expect_good(draw_plan(seed));
}

// The bug was: all servers crashed, and the one that had lost its log started first and asked nobody.
TEST_F(Seeds, whose_damage_once_found_bugs) { expect_good(draw_plan(186)); }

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
