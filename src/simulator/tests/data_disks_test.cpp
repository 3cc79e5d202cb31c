// Goal: a server with several data disks goes on when one dies. What was on it is made anew, so that another
// server may fail next, and a new disk takes its place. Method: a whole simulated cluster without other
// faults.
#include <gtest/gtest.h>

#include "base/log.h"
#include "base/probe.h"
#include "runtime/replace_file.h"
#include "sim/run.h"
#include "simulator/invariants.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct ServersWithDisks : ::testing::Test {
  explicit ServersWithDisks(bool fast_devices) : stage(3, 11, {}, fast_devices, 0, false, false, 3) {}
  void use_reactors(unsigned count) {
    for (const auto& server : stage.cluster.servers()) server->machine->set_reactors(count);
  }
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
  Stage stage;
};

struct DataDisks : ServersWithDisks, ::testing::WithParamInterface<bool> {
  DataDisks() : ServersWithDisks(GetParam()) {}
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

TEST_P(DataDisks, disks_on_several_reactors_stall_die_and_are_added) {
  use_reactors(4);
  stage.start_servers();
  ASSERT_TRUE(stage.start(*stage.cluster.clients()[0]));
  write_files("first");
  Server& server = *stage.cluster.servers()[0];
  const auto used = [&server](std::size_t disk) { return server.node->devices().at(disk).used; };

  // Recompression shrinks the files while a write to that disk times out, so compare the peaks.
  sim::World& world = stage.cluster.world();
  const u64 stalled = used(2), sound = used(1);
  u64 stalled_peak = stalled, sound_peak = sound;
  const auto sample = [&] {
    stalled_peak = std::max(stalled_peak, used(2));
    sound_peak = std::max(sound_peak, used(1));
  };
  for (runtime::Duration after = 100ms; after < 1min; after += 100ms) world.after(after, sample);
  const runtime::Instant began = world.now();
  server.machine->stall_disk("data3", 3min);
  write_files("beside_stall");
  sample();
  EXPECT_LT(world.now() - began, 1min) << "the writes have not waited for it";
  EXPECT_EQ(stalled_peak, stalled);
  EXPECT_GT(sound_peak, sound);
  stage.cluster.world().run_for(3min);
  await_whole();

  server.has_added_disk = true;
  stage.cluster.restart_server(server);
  ASSERT_TRUE(stage.reach("the server serves with one more disk", 1min, [&] { return server.serves(); }));
  await_whole();
  write_files("beside_new");
  EXPECT_GT(used(3), 0u);

  server.machine->break_disk("data4");
  write_files("beside_dead");
  EXPECT_EQ(faults(), std::vector<std::string>{"data4"});
  await_whole();
  Client& auditor = stage.cluster.add_client();
  stage.cluster.crash_server(*stage.cluster.servers()[1]);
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

struct Inventory : ServersWithDisks {
  Inventory() : ServersWithDisks(false) {}
  void SetUp() override {
    ServersWithDisks::SetUp();
    stage.start_servers();
    ASSERT_TRUE(stage.start(*stage.cluster.clients()[0]));
    write_files("file");
    await_whole();
    stage.cluster.world().run_for(2min);
  }
  Server& server() { return *stage.cluster.servers()[0]; }
  void change(runtime::Task<Result<void>> operation) {
    ASSERT_TRUE(sim::run(stage.cluster.world(), *server().machine, std::move(operation)).value());
  }
  // Ends before the periodic sweep is due.
  void restart() {
    stage.cluster.restart_server(server());
    ASSERT_TRUE(stage.reach("the server serves again", 1min, [&] { return server().serves(); }));
    stage.cluster.world().run_for(2min);
  }
#ifdef CLAUDEFS_MUTANTS
  static u64 hits_of(std::string_view probe) {
    const std::vector<Probe*> all = Probe::all();
    return (*std::ranges::find(all, probe, &Probe::name))->hits();
  }
#endif
};

#ifdef CLAUDEFS_MUTANTS
TEST_F(Inventory, an_election_lists_no_strip_and_a_restart_no_table) {
  const u64 ranges = hits_of("data_sums_differ"), tables = hits_of("data_table_listed");
  for (const auto& each : stage.cluster.servers()) {
    each->machine->pause(20s);
    stage.cluster.world().run_for(2min);
  }
  EXPECT_EQ(hits_of("data_sums_differ"), ranges);
  restart();  // its crash may undo a deletion, so a range may differ
  EXPECT_EQ(hits_of("data_table_listed"), tables);
}
#endif

TEST_F(Inventory, a_removal_that_meets_a_write_leaves_no_strip) {
  store::ShardStore& strips = server().node->shards();
  const store::ShardKey key{SegmentId{1'000'000}, 0, 1};
  std::vector<runtime::Task<Result<void>>> both;
  both.push_back(strips.write(key, std::vector(1, Buffer::copy_of(std::string(5000, 'x')))));
  both.push_back(strips.remove(key));
  ASSERT_TRUE(sim::run(stage.cluster.world(), *server().machine,
                       runtime::join_all(server().machine->executor(), std::move(both))));
  EXPECT_FALSE(strips.contains(key));
}

// The node's count of strips is right, so only the hashes differ.
TEST_F(Inventory, a_restart_finds_a_lost_and_a_surplus_strip) {
  const std::size_t held = server().node->shards().list().size();
  const store::ShardKey lost = server().node->shards().list().at(held / 2).key;
  store::ShardKey surplus = lost;
  surplus.index ^= 1;
  change(server().node->shards().remove(lost));
  change(server().node->shards().write(surplus, std::vector(1, Buffer::copy_of(std::string(5000, 'x')))));
  restart();
  EXPECT_FALSE(server().node->shards().contains(surplus));
  EXPECT_EQ(server().node->shards().list().size(), held);
  await_whole();
}

}  // namespace
}  // namespace claudefs::simulator
