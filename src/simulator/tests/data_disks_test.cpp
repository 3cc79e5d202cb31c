// Goal: a server with several data disks goes on when one dies. What was on it is made anew, so that another
// server may fail next, and a new disk takes its place. Method: a whole simulated cluster without other
// faults.
#include <gtest/gtest.h>

#include "base/log.h"
#include "runtime/replace_file.h"
#include "sim/run.h"
#include "simulator/invariants.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct DataDisks : ::testing::TestWithParam<bool> {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
  }
  void TearDown() override {
    for (const std::string& violation : stage.report.violations) ADD_FAILURE() << violation;
  }
  void write_files(const std::string& prefix) {
    using What = Step::What;
    Script script;
    for (u32 i = 0; i < 24; ++i) {
      const std::string path = prefix + std::to_string(i);
      script.push_back({What::create, path});
      script.push_back({What::write, path, {}, 0, 2_MiB});
      script.push_back({What::close, path});
    }
    Client& writer = *stage.cluster.clients()[0];
    stage.perform(writer, stage.workload.perform_script(&writer, std::move(script)), 10min,
                  "files are written");
  }
  void await_whole() {
    await_redundancy(stage.cluster, 10min,
                     [this](std::string why) { stage.workload.violation(std::move(why)); });
  }
  std::vector<std::string> faults() {
    std::vector<std::string> out;
    for (const node::Device& device : stage.cluster.servers()[0]->node->devices())
      if (!device.fault.empty()) out.push_back(device.name);
    return out;
  }
  Stage stage{3, 11, {}, GetParam(), 0, false, false, 3};
};
INSTANTIATE_TEST_SUITE_P(Homes, DataDisks, ::testing::Bool());

TEST_P(DataDisks, a_server_goes_on_without_one) {
  stage.start_servers();
  ASSERT_TRUE(stage.start(*stage.cluster.clients()[0]));
  write_files("before");
  await_whole();
  Server& server = *stage.cluster.servers()[0];
  const u64 held = server.node->shards().used_bytes();
  server.machine->break_disk("data2");
  write_files("after");
  EXPECT_EQ(faults(), std::vector<std::string>{"data2"});
  EXPECT_EQ(server.node->stats().disk_fault, "") << "the node is in use";
  await_whole();
  EXPECT_GT(server.node->shards().used_bytes(), held) << "its other disks take what was lost, and new data";

  server.bad_disks.push_back("data2");
  stage.cluster.restart_server(server);
  ASSERT_TRUE(stage.reach("the server serves with a new disk", 1min, [&] { return server.serves(); }));
  EXPECT_EQ(faults(), std::vector<std::string>());
  await_whole();

  stage.cluster.crash_server(*stage.cluster.servers()[1]);
  Client& auditor = stage.cluster.add_client();
  stage.cluster.start_client(auditor, [](Client&) {});
  ASSERT_TRUE(stage.reach("a client comes", 1min, [&] { return auditor.ready; }));
  stage.perform(auditor, stage.workload.audit(&auditor), 10min, "all is read without another server");
}

// Writes still succeed there, but the next start would refuse the directory.
TEST_P(DataDisks, a_lost_directory_is_reported_without_any_write) {
  stage.start_servers();
  Server& server = *stage.cluster.servers()[0];
  sim::Node& machine = *server.machine;
  const auto change = [&](runtime::Task<Result<void>> operation) {
    EXPECT_TRUE(sim::run(stage.cluster.world(), machine, std::move(operation)).value());
    stage.cluster.world().run_for(3s);
  };
  stage.cluster.world().run_for(1min);  // the cluster raises its level
  change(
      runtime::replace_file(&machine.disk(), "data2/superblock", *machine.file_content("data2/superblock")));
  EXPECT_EQ(faults(), std::vector<std::string>());

  change(machine.disk().remove("data2/superblock"));
  EXPECT_EQ(faults(), std::vector<std::string>{"data2"});
  EXPECT_EQ(server.node->stats().disk_fault, "");

  change(machine.disk().remove(GetParam() ? "fast/superblock" : "data/superblock"));
  EXPECT_TRUE(server.node->stats().disk_fault.contains("was removed"));
}

}  // namespace
}  // namespace claudefs::simulator
