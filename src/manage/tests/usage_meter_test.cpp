// Goal: each second of each subject's usage is charged once, to the right month, under names that outlive it.
#include "manage/core/usage_meter.h"

#include <gtest/gtest.h>

#include "base/mutant.h"
#include "client/quota.h"
#include "events/usage.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::manage {
namespace usage_meter_test {
using namespace std::chrono_literals;

struct UsageHistory : ::testing::Test {
  void SetUp() override {
#ifdef CLAUDEFS_MUTANTS
    if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) Mutant::select(bug);
#endif
  }
  Result<void> measure() {
    simulator::ExtraMachine& at = rig.machines.back();
    return rig.run(record_usage({*at.node, at.mount->rpc(), at.mount->router()}));
  }
  events::ReadUsage::Reply read(u32 month) { return rig.call(ShardId{0}, events::ReadUsage{month}).value(); }
  i64 now() { return rig.machines.back().node->wall_now().ns / 1'000'000'000; }

  simulator::FileRig rig{{.servers = 1, .clients = 0, .shards = 4}};
};

TEST(UsageMonths, follow_the_calendar) {
  EXPECT_EQ(events::month_begin(0), 0);
  const u32 february = (2028 - 1970) * 12 + 1;
  EXPECT_EQ(events::month_begin(february + 1) - events::month_begin(february), 29 * 86'400);
  EXPECT_EQ(events::month_at(events::month_begin(february)), february);
  EXPECT_EQ(events::month_at(events::month_begin(february) - 1), february - 1);
  events::ByteSeconds sum;
  for (int i = 0; i < 2; ++i) sum.add(u64{1} << 60, 1 << 21);
  EXPECT_EQ(sum.value(), 0x1p82);
}

TEST_F(UsageHistory, repeated_and_overlapping_periods_count_once) {
  const i64 begin = events::month_begin(700);
  const events::UsageReading reading{.subject = {meta::QuotaKind::group, VolumeId{1}, 7}, .bytes = 10};
  for (const auto& [from, to] : {std::pair{0, 100}, {0, 100}, {0, 150}, {100, 120}, {150, 200}})
    ASSERT_TRUE(rig.call(ShardId{0}, events::RecordUsage{begin + from, begin + to, {reading}, true}));
  EXPECT_EQ(read(700).covered_seconds, 200u);
  EXPECT_EQ(read(700).rows.at(0).total.value(), 2000);
  EXPECT_FALSE(rig.call(ShardId{0}, events::RecordUsage{begin - 1, begin + 1, {reading}, true}));
}

TEST_F(UsageHistory, divides_a_period_between_months_and_keeps_removed_projects) {
  client::FileSystem& files = rig.files();
  const InodeId project =
      rig.run(files.make_directory({.parent = rig.root(), .name = "p", .mode = 0755}))->id;
  rig.write("file", simulator::noise_for("file", 1_MiB));
  ASSERT_TRUE(rig.run(files.rename({rig.root(), "file", project, "file"})));
  ASSERT_TRUE(rig.run(files.sync_all()));
  const meta::QuotaSubject subject{meta::QuotaKind::directory, meta::kDefaultVolume, project.value};
  cluster::Router& router = rig.machines.back().mount->router();
  ASSERT_TRUE(rig.run(client::count_directory(router, subject, [](const auto&) {})));
  ASSERT_TRUE(rig.run(client::set_quota(router, subject, {.hard = {1 << 30, 0}})));

  const u32 month = events::month_at(now());
  rig.machines.back().node->jump_clock(std::chrono::seconds(events::month_begin(month + 1) - now() - 20));
  const i64 began = now();
  ASSERT_TRUE(measure());
  rig.world.run_for(50s);
  const i64 ended = now();
  ASSERT_TRUE(measure());
  ASSERT_TRUE(rig.run(files.unlink(project, "file", {})));
  ASSERT_TRUE(rig.run(files.remove_directory(rig.root(), "p", {})));
  const i64 turn = events::month_begin(month + 1);
  for (const auto& [which, seconds] : {std::pair{month, turn - began}, {month + 1, ended - turn}}) {
    const events::ReadUsage::Reply usage = read(which);
    EXPECT_EQ(static_cast<i64>(usage.covered_seconds), seconds);
    ASSERT_EQ(usage.rows.size(), 3u);  // the volume, root's group and the project
    EXPECT_EQ(usage.rows[2].names.path, "/p");
    for (const events::MonthlyUsage& row : usage.rows) {
      EXPECT_EQ(row.names.volume, "default");
      EXPECT_EQ(row.total.value(), static_cast<double>(seconds << 20));
      EXPECT_EQ(row.flash.value(), row.total.value());
    }
  }
}

}  // namespace usage_meter_test
}  // namespace claudefs::manage
