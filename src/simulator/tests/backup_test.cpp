// Goal: a backup holds what was synced before it, whenever the cluster is lost, and a restore beside the
// original harms neither. Method: simulated clusters with a slow object store.
#include <gtest/gtest.h>

#include "base/log.h"
#include "base/tests/with_mutant.h"
#include "node/metadata_copier.h"
#include "node/metadata_restore.h"
#include "sim/run.h"
#include "simulator/backup_writer.h"
#include "simulator/detail/image_kv.h"
#include "simulator/lost_cluster.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace backup_test {

using namespace std::chrono_literals;

struct BackedUp {
  explicit BackedUp(u64 seed, u32 servers, double evict_above = 0.8, u32 level = store::kNewestFormat)
      : cluster({.seed = seed,
                 .servers = servers,
                 .clients = 0,
                 .shards = 2,
                 .clock_skew_max = 200ms,
                 .tier = data::TierPace{.store_after = 5s, .evict_above = evict_above}}) {
    log::set_sink([](log::Level, std::string_view) {});
    for (const auto& server : cluster.servers()) {
      server->reads = level;
      cluster.start_server(*server);
    }
    world.run_for(30s);
  }
  void pass_on_leadership(ShardId shard) {
    for (const auto& server : cluster.servers()) {
      if (!server->serves() || !server->leads(shard)) continue;
      const NodeId next{static_cast<u16>(server->node->options().self.value % 3 + 1)};
      (void)sim::run(world, *server->machine, server->node->raft().transfer_leadership(shard, next));
      return;
    }
  }
  node::Node& first() { return *cluster.servers().front()->node; }
  bool alerts(std::string_view kind) {
    return std::ranges::count(first().service().alerts(), kind, &cluster::Alert::kind) != 0;
  }

  Cluster cluster;
  sim::World& world = cluster.world();
};

// --gtest_random_seed tries other seeds.
TEST(Backup, HoldsWhatWasSyncedWheneverTheClusterIsLost) {
  const auto after = static_cast<u64>(GTEST_FLAG_GET(random_seed));
  for (u64 seed = after + 1; seed <= after + 4; ++seed) {
    BackedUp rig(seed, seed % 4 == 1 ? 3 : 1);
    for (int loss = 0; loss < 2; ++loss)
      lose_all_under_load(
          rig.cluster, [seed](const std::string& why) { ADD_FAILURE() << "seed " << seed << ": " << why; });
  }
}

// There are more increments than a backup may have, so leaders also merge those of others.
TEST(Backup, StaysIncrementalThroughElectionsAndRestarts) {
  BackedUp rig(1, 3);
  const auto call = [&](auto op) {
    return sim::run(rig.world, *rig.cluster.servers().front()->machine,
                    rig.first().service().call_op(ShardId{0}, std::move(op)))
        .value();
  };
  sim::Node& machine = rig.world.add_node("operator");
  const auto store = rig.cluster.store()->open(machine);
  const node::CopyStore backups(machine, *store, rig.cluster.spec().id, rig.cluster.spec().secret);
  const auto parts = [&] {
    const u64 newest = call(node::AskCopies()).value().copies.kept.back().number;
    return sim::run(rig.world, machine, backups.get_copy(newest))->value().shards[0].parts;
  };
  const auto create = [&](int n) {
    EXPECT_TRUE(call(meta::Create{meta::kRootInode, fmt::format("<{}>", n)}));
  };
  for (int n = 100; n < 700; ++n) create(n);
  for (const int n : {98, 99}) {  // the large increment causes a full backup
    rig.world.run_for(1min);
    create(n);
  }
  rig.world.run_for(1min);
  const u64 full = parts().front().copy;
  for (int n = 0; n < 36; ++n) {
    create(n);
    Server& server = *rig.cluster.servers()[static_cast<std::size_t>(n % 3)];
    if (n % 4 == 0) rig.cluster.crash_server(server);
    rig.world.run_for(n % 8 == 0 ? 45s : 1s);
    if (n % 4 == 0) rig.cluster.start_server(server);
    rig.world.run_for(45s);
  }
  rig.world.run_for(1min);
  const std::vector<node::CopyPart> last = parts();
  EXPECT_EQ(last.front().copy, full);
  EXPECT_LT(last.size(), 16u);
  std::string rows;
  for (const node::CopyPart& part : std::span(last).subspan(1)) {
    const auto pieces = sim::run(rig.world, machine, backups.get(node::small_parts_of(part.copy)));
    for (const Buffer& piece : pieces->value()) rows += piece.text();
  }
  for (int n = 0; n < 36; ++n) EXPECT_TRUE(rows.contains(fmt::format("<{}>", n))) << n;
}

// An upload takes longer than a leader stays.
struct SlowBackup : ::testing::Test, BackedUp {
  SlowBackup() : BackedUp(1, 3) {}
  template <class Op>
  typename Op::Reply call(Op op) {
    Server& server = **std::ranges::find_if(cluster.servers(), [](const auto& one) { return one->serves(); });
    return sim::run(world, *server.machine, server.node->service().call_op(ShardId{0}, std::move(op)))
        ->value();
  }
  node::CopiesRecord copies() { return call(node::AskCopies()).copies; }
  // Returns the moment of the next backup, a little after it has passed.
  meta::Hlc begin() {
    for (const u64 begun = copies().begun; copies().begun == begun;) world.run_for(1s);
    world.run_for(5s);
    return meta::awaited_backup(cluster.machine(*cluster.servers().front(), ShardId{0})->reader()).value().at;
  }
  meta::Hlc begin_with_many_rows() {
    for (const u64 last = copies().kept.back().number; copies().kept.back().number == last;)
      world.run_for(100ms);
    for (int n = 0; n < 1500; ++n) call(meta::Create{meta::kRootInode, fmt::format("<{}>", n)});
    cluster.store()->set_bandwidth(200);
    return begin();
  }
  void expect_completed(meta::Hlc at) {
    for (int seconds = 0; seconds < 600 && copies().kept.back().at < at; ++seconds) world.run_for(1s);
    EXPECT_EQ(copies().kept.back().at, at);
    EXPECT_TRUE(copies().kept.back().is_complete());
    cluster.store()->set_bandwidth(200'000'000);
  }
  void expect_all_rows() {
    ASSERT_TRUE(lose_all_now(cluster));
    EXPECT_EQ(call(meta::GetAttributes{meta::kRootInode}).inode.size, 1500u);
  }
};

TEST_F(SlowBackup, ItsWritersGoOnThroughElections) {
  const meta::Hlc at = begin_with_many_rows();
  const u64 number = copies().begun;
  for (int change = 0; change < 12; ++change) {
    pass_on_leadership(ShardId{0});
    world.run_for(8s);
    ASSERT_LT(copies().kept.back().at, at);
  }
  EXPECT_EQ(copies().begun, number) << "it has needed a second writer";
  expect_completed(at);
  expect_all_rows();
}

// The writer is not the member that its group prefers, so leadership never returns to it. The coordinator
// stays, and would soon start a second writer.
TEST_F(SlowBackup, ItsWritersReportAfterTheyHaveLostLeadership) {
  const ShardId shard{1};
  const auto leader = [&] {
    return std::ranges::find_if(cluster.servers(), [&](const auto& one) { return one->leads(shard); })->get();
  };
  const auto next_beginning = [&] {
    for (const u64 begun = copies().begun; copies().begun == begun;) world.run_for(100ms);
    return world.now();
  };
  const runtime::Instant first = next_beginning();
  world.run_for(next_beginning() - first - 2s);  // until shortly before the third
  const u64 number = copies().begun + 1;
  const Server* const preferred = leader();
  pass_on_leadership(shard);
  next_beginning();
  world.run_for(500ms);
  ASSERT_NE(leader(), preferred);
  pass_on_leadership(shard);
  for (int seconds = 0; seconds < 60 && copies().kept.back().number < number; ++seconds) world.run_for(1s);
  EXPECT_EQ(copies().kept.back().number, number) << "it has needed a second writer";
  EXPECT_TRUE(copies().kept.back().is_complete());
}

TEST_F(SlowBackup, ANewLeaderWritesThePartOfADeadOne) {
  const meta::Hlc at = begin_with_many_rows();
  Server& leader =
      **std::ranges::find_if(cluster.servers(), [](const auto& one) { return one->leads(ShardId{0}); });
  cluster.crash_server(leader);
  world.run_for(30s);
  ASSERT_LT(copies().kept.back().at, at);
  cluster.start_server(leader);
  expect_completed(at);
  world.run_for(2min);  // later backups build on it
  expect_all_rows();
}

TEST_F(SlowBackup, WaitsForItsContentThroughARestartOfAllNodes) {
  cluster.store()->set_bandwidth(5'000);
  BackupWriter writer(cluster, "checkpoint", true);
  world.run_for(15s);
  const meta::Hlc at = begin();
  world.run_for(10s);
  writer.crash();
  ASSERT_LT(copies().kept.back().at, at);
  for (const auto& server : cluster.servers()) cluster.restart_server(*server);
  ASSERT_TRUE(world.run_until([&] { return cluster.all_serve(); }, 1min));
  expect_completed(at);
  ASSERT_EQ(lose_all_now(cluster).value(), at);
  writer.check(at, [](const std::string& why) { ADD_FAILURE() << why; });
}

TEST(Backup, EvictedDataIsUnavailableButNotDamagedWhileTheStoreRefusesTheKey) {
  FileRig rig({.seed = 1,
               .servers = 1,
               .clients = 0,
               .shards = 2,
               .tier = data::TierPace{.store_after = 5s, .evict_above = 0}});
  const Buffer content = noise_for("cold", 100_KiB);
  rig.write("cold", content);
  rig.world.run_for(2min);
  rig.mount(meta::kDefaultVolumeName);
  const runtime::Instant refused = rig.world.now();
  rig.cluster.store()->refuse_all(20s);
  EXPECT_TRUE(rig.read("cold") == content);
  EXPECT_GE(rig.world.now() - refused, 20s);
}

// Below level 5 each new leader of shard 0 begins a backup, and an upload takes longer than a leader stays.
TEST(Backup, AbandonedOnesLeaveNeitherWorkNorObjects) {
  BackedUp rig(1, 3, 0.8, 4);
  const auto call = [&](auto op) {
    return sim::run(rig.world, *rig.cluster.servers().front()->machine,
                    rig.first().service().call_op(ShardId{0}, std::move(op)))
        .value();
  };
  const auto newest = [&] { return call(node::AskCopies()).value().copies.kept.back().number; };
  rig.cluster.store()->set_bandwidth(200);
  for (int n = 0; n < 1500; ++n) ASSERT_TRUE(call(meta::Create{meta::kRootInode, fmt::format("<{}>", n)}));
  for (int change = 0; change < 60; ++change) {
    rig.pass_on_leadership(ShardId{0});
    rig.world.run_for(8s);
  }
  const u64 begun = call(node::AskCopies()).value().copies.begun;
  ASSERT_GT(begun, newest() + 20);
  const u64 last_finished = newest();
  rig.world.run_for(7min);  // an upload takes three, and one may be in flight
  EXPECT_GE(newest(), begun);
  rig.cluster.store()->set_bandwidth(200'000'000);
  rig.world.run_for(2min);
  for (u64 number = last_finished + 1; number < begun; ++number)
    EXPECT_FALSE(rig.cluster.store()->objects().contains(
        node::name_of(rig.cluster.spec().id, {number, ShardId{0}, 0})))
        << number;
}

TEST(Backup, ARestoreRefusesOrFencesTheRunningOriginal) {
  BackedUp rig(1, 1);
  BackupWriter writer(rig.cluster, "checkpoint", true);
  sim::Node& machine = rig.world.add_node("twin");
  node::Options options;
  options.spec = rig.cluster.spec();
  options.spec.nodes = {{NodeId{1}, "twin:7000"}};
  options.self = NodeId{1};
  options.directories.data = kDataDirectory;
  options.open_kv = ImageKv::open;
  node::Node twin(machine, options);
  ASSERT_TRUE(sim::run(rig.world, machine, twin.start())->has_value());
  rig.world.run_for(40s);
  const auto rpc = net::Client::create(machine, {options.spec.id, NodeId{}, options.spec.secret});
  const auto router = cluster::Router::create(machine, *rpc, {"twin:7000"});
  const auto store = rig.cluster.store()->open(machine);
  node::RestoreParts parts{machine, *router, *store, options.spec, [](const char*, u64, u64) {}};
  const Result<node::RestoreReport> refused =
      sim::run(rig.world, machine, node::restore_metadata(parts)).value();
  EXPECT_TRUE(!refused && refused.error().code == Errc::busy);
  EXPECT_FALSE(rig.alerts("store_taken_over"));

  parts.take_over = true;
  EXPECT_TRUE(sim::run(rig.world, machine, node::restore_metadata(parts)).value().has_value());
  rig.world.run_for(10s);
  const std::map<std::string, Buffer> before = rig.cluster.store()->objects();
  rig.world.run_for(3min);
  EXPECT_TRUE(rig.cluster.store()->objects() == before) << "the original still changes the store";
  EXPECT_TRUE(rig.alerts("store_taken_over"));
  writer.crash();
  sim::run(rig.world, machine, rpc->stop());
  sim::run(rig.world, machine, twin.stop());
}

TEST(Backup, ALostObjectAlertsUntilItIsBack) {
  BackedUp rig(1, 1, 0);
  BackupWriter writer(rig.cluster, "result", false);
  rig.world.run_for(3s);
  writer.crash();
  rig.world.run_for(1min);
  sim::Node& machine = rig.world.add_node("operator");
  const auto store = rig.cluster.store()->open(machine);
  const auto [name, content] = *rig.cluster.store()->objects().begin();
  ASSERT_FALSE(name.contains("metadata") || rig.alerts("object_lost"));
  sim::run(rig.world, machine, store->remove(name));
  rig.world.run_for(2min);
  EXPECT_TRUE(rig.alerts("object_lost"));
  rig.cluster.store()->go_out(20s);  // so only the shard's rows can tell
  rig.cluster.restart_server(*rig.cluster.servers().front());
  rig.world.run_for(15s);
  EXPECT_TRUE(rig.alerts("object_lost"));
  sim::run(rig.world, machine, store->put(name, {content}));
  rig.world.run_for(2min);
  EXPECT_FALSE(rig.alerts("object_lost"));
}

}  // namespace backup_test
}  // namespace claudefs::simulator
