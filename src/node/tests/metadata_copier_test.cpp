// Goal: a running node copies its metadata again and again, each time what changed, and says why it cannot.
// Method: one simulated node with three shards, and a store in memory.
#include "node/metadata_copier.h"

#include <gtest/gtest.h>

#include "base/hex.h"
#include "base/log.h"
#include "node/backup_guard.h"
#include "node/node.h"
#include "node/tests/objects.h"
#include "sim/run.h"
#include "store/memory_kv.h"

namespace claudefs::node {
namespace metadata_copier_test {

using namespace std::chrono_literals;

runtime::Task<Result<std::unique_ptr<store::Kv>>> make_kv(runtime::Env&, std::string) {
  co_return std::make_unique<store::MemoryKv>();
}

struct MetadataCopierTest : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    Options options;
    options.spec.id[0] = std::byte{7};
    options.spec.name = "test";
    options.spec.secret = "00";
    options.spec.shards = 3;
    options.spec.nodes.push_back({NodeId{1}, "a:7400"});
    options.self = NodeId{1};
    options.directories.data = "data";
    options.size_bytes = 2_GiB;
    options.open_kv = make_kv;
    options.object_store = [shared = std::shared_ptr<objects::ObjectStore>(&store, [](auto*) {})] {
      return shared;
    };
    node = std::make_unique<Node>(machine, options);
    const auto started = sim::run(world, machine, node->start());
    ASSERT_TRUE(started && started->has_value());
    claim(0);
    world.run_for(20s);
  }
  void TearDown() override { EXPECT_TRUE(sim::run(world, machine, node->stop()).has_value()); }

  AskCopiesReply ask() {
    return **sim::run(world, machine, node->service().call_op(ShardId{0}, AskCopies()));
  }
  MetadataCopy newest() {
    const CopyStore copies(machine, store, node->options().spec.id, "00");
    return **sim::run(world, machine, copies.get_copy(ask().copies.kept.back().number));
  }
  void create(const std::string& name) {
    const auto done =
        sim::run(world, machine, node->service().call_op(ShardId{0}, meta::Create{meta::kRootInode, name}));
    ASSERT_TRUE(done && done->has_value());
  }
  void claim(u64 first_backup, bool has_keys = false) {
    const StoreClaim own{hex_text(node->options().spec.id), "test", 0, first_backup, has_keys};
    ASSERT_TRUE(sim::run(world, machine, write_claim(&store, own))->has_value());
  }
  std::string name(CopyObject object) { return name_of(node->options().spec.id, object); }
  std::string alerts() {
    std::string kinds;
    for (const cluster::Alert& alert : node->service().alerts())
      if (alert.kind.starts_with("backup") || alert.kind.starts_with("store")) kinds += alert.kind;
    return kinds;
  }
  bool alerts_within(runtime::Duration limit, std::string_view kind) {
    for (const runtime::Instant end = world.now() + limit; world.now() < end; world.run_for(1s))
      if (alerts().contains(kind)) return true;
    return false;
  }
  std::vector<std::string> verify() {
    return sim::run(world, machine, node->service().call_op(ShardId{0}, VerifyBackup()))->value().problems;
  }
  // The bytes of the increments of the root's shard.
  std::string increments_of_root() {
    const CopyStore copies(machine, store, node->options().spec.id, "00");
    const std::vector<CopyPart> parts = newest().shards[0].parts;
    std::string rows;
    for (const CopyPart& part : std::span(parts).subspan(1)) {
      const CopyObject object =
          part.objects == 0 ? small_parts_of(part.copy) : CopyObject{part.copy, ShardId{0}, 0};
      const auto pieces = sim::run(world, machine, copies.get(object));
      for (const Buffer& piece : pieces->value()) rows += piece.text();
    }
    return rows;
  }
  std::size_t parts_of_root() { return newest().shards[0].parts.size(); }

  sim::World world{1};
  sim::Node& machine = world.add_node("a");
  testing::Objects store;
  std::unique_ptr<Node> node;
};

TEST_F(MetadataCopierTest, WritesOnlyWhatChanged) {
  const MetadataCopy first = newest();
  create("a");
  world.run_for(70s);
  const MetadataCopy second = newest();
  EXPECT_GT(second.about.number, first.about.number);
  EXPECT_EQ(second.shards[0].parts.size(), 2u);
  EXPECT_EQ(wire::encode(second.shards[2]), wire::encode(first.shards[2])) << "nothing happened there";
  EXPECT_EQ(node->copier()->newest(), second.about.at);
  const u64 age = (meta::hlc_of(machine.wall_now()).value - second.about.at.value) >> meta::kHlcCounterBits;
  EXPECT_LT(age, 70'000u);
  EXPECT_LT(second.about.complete, meta::Hlc{~u64{0}});
}

TEST_F(MetadataCopierTest, GoesOnFromTheLastOneThatIsWhole) {
  for (int i = 0; i < 100; ++i) create("file " + std::to_string(i));
  world.run_for(70s);
  create("one more");
  world.run_for(70s);
  const std::size_t before = parts_of_root();
  EXPECT_EQ(before, 1u) << "the changes were as much as all rows";
  store.is_away = true;
  create("a");
  world.run_for(130s);
  EXPECT_TRUE(ask().error.contains("the store is away"));
  create("b");
  store.is_away = false;
  world.run_for(130s);
  EXPECT_EQ(ask().error, "");
  const std::size_t after = parts_of_root();
  EXPECT_GT(after, before) << "all rows were written again";
  for (const char* name : {"c", "d"}) {
    create(name);
    world.run_for(70s);
  }
  EXPECT_EQ(parts_of_root(), after + 2);
}

TEST_F(MetadataCopierTest, MergesIncrementsAndDoesNotStartOver) {
  for (int i = 0; i < 600; ++i) create("file " + std::to_string(i));
  world.run_for(70s);
  create("one more");
  world.run_for(70s);
  const u64 base = newest().shards[0].parts.front().copy;
  for (int i = 0; i < 36; ++i) {
    create(fmt::format("later {}.", i));
    world.run_for(45s);
  }
  world.run_for(45s);
  EXPECT_EQ(newest().shards[0].parts.front().copy, base);
  EXPECT_LT(parts_of_root(), 32u);
  const std::string rows = increments_of_root();
  for (int i = 0; i < 36; ++i) EXPECT_TRUE(rows.contains(fmt::format("later {}.", i))) << i;
  EXPECT_TRUE(verify().empty());
}

TEST_F(MetadataCopierTest, KeepsCopiesAsLongAsItIsTold) {
  EXPECT_EQ(ask().keep, 86'400u);
  world.run_for(45min);
  EXPECT_GE(ask().copies.kept.size(), 5u);
  const auto told = sim::run(world, machine, node->service().call_op(ShardId{0}, meta::KeepCopies{600}));
  ASSERT_TRUE(told && told->has_value());
  world.run_for(130s);
  EXPECT_LE(ask().copies.kept.size(), 3u);
  EXPECT_TRUE(ask().copies.going.empty());
}

TEST_F(MetadataCopierTest, ReplacesALostPart) {
  world.run_for(1min);
  ASSERT_EQ(store.all.erase(name(small_parts_of(newest().shards[2].parts.front().copy))), 1u);
  EXPECT_TRUE(alerts_within(1min, "backup_damaged"));
  world.run_for(20s);
  EXPECT_EQ(alerts(), "");
  for (const CopyObject& object : objects_of(newest())) EXPECT_TRUE(store.all.contains(name(object)));
}

TEST_F(MetadataCopierTest, VerifiesContentsOnRequest) {
  EXPECT_TRUE(verify().empty());
  store.all.at(name(small_parts_of(newest().about.number))).data()[20] ^= std::byte{1};
  EXPECT_EQ(verify().size(), 1u);
  world.run_for(1min);
  EXPECT_TRUE(verify().empty());
  claim(0, true);
  EXPECT_TRUE(alerts_within(1min, "backup_keys_missing"));
}

TEST_F(MetadataCopierTest, ForgetsBackupsOnlyWhenTheOperatorSaysSo) {
  const u64 first = ask().copies.kept.front().number;
  store.all.clear();
  world.run_for(2min);
  EXPECT_EQ(ask().copies.kept.front().number, first);
  EXPECT_EQ(alerts(), "backup_keys_missing");
  const u64 next = ask().copies.begun + 1;
  claim(next);
  world.run_for(2min);
  EXPECT_EQ(ask().copies.kept.front().number, next);
  EXPECT_TRUE(verify().empty());
}

TEST_F(MetadataCopierTest, AlertsWhileBackupsFail) {
  store.is_away = true;
  EXPECT_TRUE(alerts_within(2min, "backup_failing"));
  EXPECT_TRUE(alerts_within(5min, "backup_stale"));
  EXPECT_GT(node->copier()->backup_age(), 5min);
  store.is_away = false;
  world.run_for(40s);
  EXPECT_EQ(alerts(), "");
  EXPECT_LT(node->copier()->backup_age(), 1min);
}

TEST_F(MetadataCopierTest, SaysThatAClockWasAhead) {
  machine.jump_clock(1h);
  world.run_for(5min);  // a node alone follows its clock in the end
  create("a");
  machine.jump_clock(-1h);
  world.run_for(5min);
  create("b");
  world.run_for(3min);
  EXPECT_TRUE(ask().error.contains("a clock was ahead")) << ask().error;
  world.run_for(1h);
  EXPECT_EQ(ask().error, "");
}

}  // namespace metadata_copier_test
}  // namespace claudefs::node
