// Goal: servers of two releases work together until all can do what is new; until then an operator can go
// back. Afterwards an older server changes nothing. Method: whole simulated clusters whose servers are
// restarted with another release.
#include <algorithm>

#include <gtest/gtest.h>

#include "base/log.h"
#include "meta/data_path.h"
#include "meta/level.h"
#include "simulator/stage.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;
using store::kNewestFormat;

struct Levels : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
  }
  void TearDown() override {
    for (const std::string& violation : stage.report.violations) ADD_FAILURE() << violation;
  }
  Server& server(std::size_t i) { return *stage.cluster.servers()[i]; }
  void install(std::size_t i, u32 reads) {
    server(i).reads = reads;
    stage.cluster.restart_server(server(i));
  }
  void begin(u32 reads) {
    for (const auto& each : stage.cluster.servers()) each->reads = reads;
    stage.start_servers();
    ASSERT_TRUE(stage.start(*stage.cluster.clients()[0]));
  }
  bool all_at(u32 level) {
    return std::ranges::all_of(stage.cluster.servers(), [&](const auto& each) {
      return each->serves() && each->node->level() == level && each->node->format() == level;
    });
  }
  bool serves_within(runtime::Duration limit) {
    return stage.reach("all servers serve", limit, [&] { return stage.cluster.all_serve(); });
  }
  Stage stage{3, 1, {}};
};

TEST_F(Levels, a_new_cluster_begins_at_the_newest) {
  begin(kNewestFormat);
  // Less than the time for which upgraded servers wait.
  EXPECT_TRUE(stage.reach("the newest level", 5s, [&] { return all_at(kNewestFormat); }));
}

TEST_F(Levels, three_releases_rise_to_what_all_can_read) {
  begin(1);
  install(0, 2);
  install(1, kNewestFormat);
  install(2, kNewestFormat);
  ASSERT_TRUE(stage.reach("level 2", 1min, [&] { return all_at(2); }));
  stage.cluster.add_server();
  stage.cluster.world().run_for(1min);
  EXPECT_TRUE(all_at(2));
  install(0, kNewestFormat);
  EXPECT_TRUE(stage.reach("the newest level", 1min, [&] { return all_at(kNewestFormat); }));
}

struct MinClient : ::testing::Test {
  bool set(u32 level) { return rig.call(ShardId{0}, meta::SetDataPath{level}).has_value(); }
  u32 level_after(runtime::Duration time) {
    rig.world.run_for(time);
    cluster::Router& router = rig.machines.back().mount->router();
    EXPECT_TRUE(rig.run(router.refresh()));
    return router.map().min_client_level;
  }
  FileRig rig{ClusterOptions()};
};

TEST_F(MinClient, falls_only_after_a_pause_of_homes_which_the_cluster_finishes) {
  EXPECT_FALSE(set(1));
  ASSERT_TRUE(set(meta::kHomesPausedLevel));
  EXPECT_EQ(level_after(3s), meta::kHomesPausedLevel);
  for (const auto& server : rig.cluster.servers()) rig.cluster.restart_server(*server);
  EXPECT_EQ(level_after(30s), 1u);
  ASSERT_TRUE(set(meta::kHomesPausedLevel));
  EXPECT_EQ(level_after(2min), 1u);
}

TEST_F(MinClient, stays_if_data_arrives_during_the_pause) {
  ASSERT_TRUE(set(meta::kHomesPausedLevel));
  rig.write("file", noise_for("file", 1_MiB));
  EXPECT_EQ(level_after(30s), meta::kLargeDataLevel);
}

TEST_F(MinClient, does_not_fall_to_level_4_without_a_pause) {
  ASSERT_TRUE(set(meta::kDataPathLevel));
  EXPECT_EQ(level_after(3s), meta::kLargeDataLevel);
}

TEST_F(MinClient, does_not_rise_by_a_pause) {
  ASSERT_TRUE(set(meta::kHomesPausedLevel));
  ASSERT_EQ(level_after(30s), 1u);
  ASSERT_TRUE(set(meta::kDataPathLevel));
  ASSERT_TRUE(set(meta::kHomesPausedLevel));
  rig.write("file", noise_for("file", 1_MiB));
  EXPECT_EQ(level_after(30s), meta::kDataPathLevel);
}

struct LevelsFrom : Levels, ::testing::WithParamInterface<u32> {};
INSTANTIATE_TEST_SUITE_P(EachOlderFormat, LevelsFrom, ::testing::Range(1u, kNewestFormat));

TEST_P(LevelsFrom, it_waits_for_the_last_server_and_until_then_one_can_go_back) {
  const u32 old = GetParam();
  begin(old);
  ASSERT_TRUE(stage.reach("the old level", 1min, [&] { return all_at(old); }));
  install(0, kNewestFormat);
  install(1, kNewestFormat);
  ASSERT_TRUE(serves_within(1min));
  stage.cluster.world().run_for(1min);
  EXPECT_TRUE(all_at(old));
  install(0, old);
  ASSERT_TRUE(serves_within(1min));
  install(0, kNewestFormat);
  install(2, kNewestFormat);
  EXPECT_TRUE(stage.reach("the newest level", 1min, [&] { return all_at(kNewestFormat); }));
  install(2, old);
  stage.cluster.world().run_for(10s);
  ASSERT_TRUE(server(2).started.has_value());
  EXPECT_EQ(server(2).started->error().code, Errc::wrong_version);
  install(2, kNewestFormat);
  EXPECT_TRUE(stage.reach("it works again", 1min, [&] { return all_at(kNewestFormat); }));
}

TEST_P(LevelsFrom, who_was_away_is_refused_until_it_is_upgraded) {
  const u32 old = GetParam();
  begin(old);
  ASSERT_TRUE(stage.reach("the old level", 1min, [&] { return all_at(old); }));
  stage.cluster.crash_server(server(2));
  install(0, kNewestFormat);
  install(1, kNewestFormat);
  EXPECT_TRUE(stage.reach("the newest level without server 3", 2min,
                          [&] { return server(0).serves() && server(0).node->level() == kNewestFormat; }));
  stage.cluster.start_server(server(2));
  stage.cluster.world().run_for(20s);
  ASSERT_TRUE(server(2).serves());
  EXPECT_FALSE(server(0).node->membership().is_up(NodeId{3}));
  EXPECT_EQ(server(2).node->format(), old);
  install(2, kNewestFormat);
  EXPECT_TRUE(stage.reach("the newest level everywhere", 1min, [&] { return all_at(kNewestFormat); }));
}

}  // namespace
}  // namespace claudefs::simulator
