// Goal: in a large cluster, a mount has few connections that stay, and works through a rolling restart.
// Method: twelve simulated servers.
#include "sim/connections.h"
#include "simulator/restart_run.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

TEST(RollingRestart, costs_no_session_and_fails_no_operation) {
  log::set_sink([](log::Level, std::string_view) {});
  const Result<RestartReport> report =
      run_rolling_restart({.servers = 12, .clients = 24, .shards = 32, .pause_seconds = 5});
  ASSERT_TRUE(report) << report.error().to_string();
  EXPECT_NE(report->renewals_judged, 0u);
}

struct BusyMount : ::testing::Test {
  static constexpr u64 kFileBytes = 12_MiB;
  BusyMount() {
    ExtraMachine& machine = rig.machines.emplace_back();
    machine.start(rig.world, "busy");
    machine.node->set_reactors(16);
    machine.mount = rig.run(mount_at(machine.node, rig.cluster.mount_settings(meta::kDefaultVolumeName)));
  }
  void write_checkpoint(const std::string& name) {
    for (int i = 0; i < 4; ++i)
      rig.write(fmt::format("{}{}", name, i), noise_for(name + std::to_string(i), kFileBytes));
  }
  std::vector<u64> connections() {
    std::vector<u64> counts;
    for (const auto& server : rig.cluster.servers())
      counts.push_back(sim::connections_between(*rig.machines.back().node, *server->machine));
    return counts;
  }

  FileRig rig{{.servers = 12, .clients = 0, .shards = 32, .server_reactors = 5}};
};

TEST_F(BusyMount, keeps_at_most_six_connections_to_each_node) {
  write_checkpoint("first");
  EXPECT_TRUE(rig.read("first0") == noise_for("first0", kFileBytes));
  for (u16 shard = 0; shard < 32; ++shard)
    for (int i = 0; i < 300; ++i) (void)rig.call(ShardId{shard}, meta::GetAttributes{rig.root()});
  const std::vector<u64> busy = connections();
  EXPECT_LE(std::ranges::max(busy), 6u);
  EXPECT_GE(std::ranges::max(busy), 5u);
  rig.world.run_for(5min);
  const std::vector<u64> idle = connections();
  EXPECT_LE(std::ranges::max(idle), 6u);
  EXPECT_TRUE(std::ranges::equal(idle, busy, std::greater_equal())) << "none has closed";
}

}  // namespace
}  // namespace claudefs::simulator
