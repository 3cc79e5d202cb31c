// Goal: a cluster that began with one node keeps its files when that node loses its disk, whoever starts
// first. Method: a simulated cluster grows from one server to three. Another client then reads all that was
// written.
#include <algorithm>

#include <gtest/gtest.h>

#include "base/log.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace lone_founder_test {

using namespace std::chrono_literals;

struct LoneFounder : ::testing::Test {
  void SetUp() override {
    log::set_sink([this](log::Level, std::string_view line) { said += line; });
    stage.start_servers();
    Client& writer = *stage.cluster.clients()[0];
    ASSERT_TRUE(stage.start(writer));
    for (int i = 0; i < 2; ++i) {
      Server& added = stage.cluster.add_server();
      ASSERT_TRUE(stage.reach("a new server serves", 30s, [&] { return added.serves(); }));
    }
    ASSERT_TRUE(stage.reach("all are members of all shards", 10min, [&] { return all_are_members(); }));
    Script script;
    for (const char* path : {"a", "b", "c"}) {
      script.push_back({Step::What::create, path});
      script.push_back({Step::What::write, path, {}, 0, 100_KiB});
      script.push_back({Step::What::close, path});
    }
    ASSERT_TRUE(
        stage.perform(writer, stage.workload.perform_script(&writer, script), 1min, "files are written"));
    ASSERT_TRUE(stage.perform(writer, stop_mount(&writer), 1min, "the mount ends"));
    stage.workload.crash(writer);
  }
  void TearDown() override {
    log::set_sink([](log::Level, std::string_view) {});
    for (const std::string& violation : stage.report.violations) ADD_FAILURE() << violation;
  }
  Server& server(std::size_t number) { return *stage.cluster.servers()[number]; }
  bool all_are_members() {
    for (const auto& each : stage.cluster.servers())
      for (u16 shard = 0; shard < stage.cluster.options().shards; ++shard) {
        if (!each->serves() || !each->node->raft().is_whole()) return false;
        if (each->node->raft().status(ShardId{shard}).voters.size() != 3) return false;
      }
    return true;
  }
  void start_founder_with_new_disk() {
    if (server(0).machine->is_up()) stage.cluster.crash_server(server(0));
    stage.cluster.wipe_server(server(0));
    stage.cluster.world().run_for(11s);
    stage.cluster.start_server(server(0));
  }
  void expect_all_files() {
    ASSERT_TRUE(stage.reach("the founder is a member again", 2min, [&] { return all_are_members(); }));
    Client& auditor = stage.cluster.add_client();
    ASSERT_TRUE(stage.start(auditor));
    stage.perform(auditor, stage.workload.audit(&auditor), 10min, "the audit ends");
  }

  std::string said;
  Stage stage{1, 7, {}};
};

TEST_F(LoneFounder, with_a_new_disk_hears_of_the_others) {
  start_founder_with_new_disk();
  expect_all_files();
  EXPECT_FALSE(said.contains("serves nobody"));
}

TEST_F(LoneFounder, that_began_anew_leaves_the_others_alone) {
  for (const auto& each : stage.cluster.servers()) stage.cluster.crash_server(*each);
  start_founder_with_new_disk();
  stage.cluster.world().run_for(20s);
  for (const std::size_t other : {1, 2}) stage.cluster.start_server(server(other));
  stage.cluster.world().run_for(1min);
  EXPECT_TRUE(said.contains("this node serves nobody: node 1 began the cluster anew"));
  start_founder_with_new_disk();  // as the line says
  expect_all_files();
}

}  // namespace lone_founder_test
}  // namespace claudefs::simulator
