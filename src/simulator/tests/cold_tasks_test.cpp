// Goal: background tasks leave their cold reads to workers: docs/decisions/0002-kv-on-the-reactor.md.
#include "runtime/detached_offload.h"
#include "simulator/detail/block_cache.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace cold_tasks_test {

using namespace std::chrono_literals;

// Evicts all but what was used just now, so that a read still finds what a worker has loaded for it.
void run_with_evictions(FileRig& rig, BlockCaches& caches, int rounds) {
  for (int round = 0; round < rounds; ++round) {
    ++caches.period;
    rig.world.run_for(100ms);
    ++caches.period;
    rig.world.run_for(2900ms);
  }
}

TEST(ColdTasks, ReadOnWorkers) {
  BlockCaches caches;
  ClusterOptions options;
  options.shards = 2;
  options.server_reactors = 3;
  options.tier = data::TierPace();
  options.tier->store_after = 5s;
  FileRig rig(options);
  for (const u64 bytes : {1_KiB, 40_KiB, 600_KiB})
    for (const char* name : {"kept", "removed"})
      rig.write(name + std::to_string(bytes), noise_for(name + std::to_string(bytes), bytes));
  caches.on_reactors.clear();
  caches.on_workers.clear();

  run_with_evictions(rig, caches, 5);
  rig.write("late", noise_for("late", 600_KiB));
  for (const u64 bytes : {1_KiB, 40_KiB, 600_KiB})
    ASSERT_TRUE(rig.run(rig.files().unlink(rig.root(), "removed" + std::to_string(bytes), {})));
  run_with_evictions(rig, caches, 20);
  EXPECT_EQ(rig.read("kept" + std::to_string(600_KiB)), noise_for("kept" + std::to_string(600_KiB), 600_KiB));

  // The outbox, orphans, trash, open and dead segments, unused chunks, queues, empty objects, strip index.
  for (const char* table : {"05", "0d", "15", "67", "64", "63", "51", "44", "strips"})
    EXPECT_GT(caches.on_workers[table], 0u) << table;
  // The decision's exceptions: the start of a backup and its links.
  for (const char* table : {"00", "02", "06"}) caches.on_reactors.erase(table);
  // Its other exceptions are single rows. A task that scans on the reactor would count in each of 25 rounds.
  for (const auto& [table, reads] : caches.on_reactors) EXPECT_LE(reads, 5u) << table;
}

TEST(ColdTasks, AFollowerGetsColdExtentsFromAWorker) {
  BlockCaches caches;
  FileRig rig({});
  const InodeId log = rig.write("log", Buffer::copy_of("0"));
  client::FileSystem& writer = rig.files();
  sim::Node& writers_node = *rig.machines.back().node;
  const auto written = [&](auto task) { return sim::run(rig.world, writers_node, std::move(task)).value(); };
  const client::HandleId end = rig.run(writer.open(log, {.write = true})).value().handle;
  rig.mount(meta::kDefaultVolumeName);
  const client::HandleId follower = rig.run(rig.files().open(log, {})).value().handle;
  const std::string extents = "0a";  // their table
  std::string expected = "0";
  for (int row = 1; row < 10; ++row) {
    ASSERT_TRUE(written(writer.write(end, expected.size(), Buffer::copy_of(std::to_string(row)))));
    ASSERT_TRUE(written(writer.fsync(end)));
    expected += std::to_string(row);
    run_with_evictions(rig, caches, 1);
    const u64 before = caches.on_reactors[extents];
    EXPECT_EQ(Buffer::join(rig.run(rig.files().read(follower, 0, 100)).value().pieces).text(), expected);
    EXPECT_EQ(caches.on_reactors[extents], before) << row;
  }
  EXPECT_GT(caches.on_workers[extents], 0u);
}

TEST(ColdTasks, TheWorkOfADestroyedTaskEndsByItself) {
  sim::World world(1);
  sim::Node& node = world.add_node("node");
  runtime::DetachedOffload workers(node);
  bool has_run = false;
  const auto start_and_destroy = [](runtime::Env* env, runtime::Task<void> task) -> runtime::Task<void> {
    runtime::Scope(env->executor()).spawn(std::move(task));
    co_return;
  };
  ASSERT_TRUE(sim::run(world, node, start_and_destroy(&node, workers.run([&has_run] { has_run = true; }))));
  world.run_for(1s);
  EXPECT_TRUE(has_run);
}

}  // namespace cold_tasks_test
}  // namespace claudefs::simulator
