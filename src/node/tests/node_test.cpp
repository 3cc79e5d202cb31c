// Goal: a node whose disk is full can still write what it needs to go on, and others can reach it. Method:
// one simulated node, whose metadata store asks for as much room as the test says.
#include "node/node.h"

#include <gtest/gtest.h>

#include "base/log.h"
#include "sim/run.h"
#include "store/memory_kv.h"

namespace claudefs::node {
namespace {

using namespace std::chrono_literals;

struct RoomyKv final : store::Kv {
  Result<std::optional<std::string>> get(std::string_view key) const override { return memory.get(key); }
  Result<void> write(const store::KvBatch& batch) override { return memory.write(batch); }
  std::unique_ptr<store::KvIterator> iterate() const override { return memory.iterate(); }
  runtime::Task<Result<void>> flush() override { return memory.flush(); }
  u64 disk_bytes() const override { return memory.disk_bytes(); }
  u64 room_to_flush() const override { return room; }
  store::MemoryKv memory;
  u64 room = 0;
};
runtime::Task<Result<std::unique_ptr<store::Kv>>> make_kv(RoomyKv** made) {
  auto kv = std::make_unique<RoomyKv>();
  *made = kv.get();
  co_return std::unique_ptr<store::Kv>(std::move(kv));
}

struct NodeTest : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    options.spec.id[0] = std::byte{7};
    options.spec.name = "test";
    options.spec.secret = "00";
    options.spec.shards = 1;
    options.spec.nodes.push_back({NodeId{1}, "a:7400"});
    options.self = NodeId{1};
    options.directories.data = "data";
    options.size_bytes = 2_GiB;
    options.open_kv = [this](runtime::Env&, std::string) { return make_kv(&kv); };
  }
  void start() {
    node = std::make_unique<Node>(machine, options);
    const auto started = sim::run(world, machine, node->start());
    ASSERT_TRUE(started && started->has_value());
  }
  void TearDown() override { EXPECT_TRUE(sim::run(world, machine, node->stop()).has_value()); }

  sim::World world{1};
  sim::Node& machine = world.add_node("a");
  RoomyKv* kv = nullptr;
  Options options;
  std::unique_ptr<Node> node;
};

TEST_F(NodeTest, KeepsRoomForItsMetadataStore) {
  start();
  const auto room_for_shards = [this](u64 free) {
    machine.fill_disk(free);
    world.run_for(3s);
    return node->shards().capacity_bytes() - node->shards().used_bytes();
  };
  world.run_for(std::chrono::minutes(1));  // the logs make their first files
  const u64 before = room_for_shards(1_GiB);
  kv->room = 100_MiB;
  EXPECT_LT(room_for_shards(1_GiB - 1_MiB) + 100_MiB, before);
}

TEST_F(NodeTest, GoesOnWithoutOneOfItsDataDisks) {
  options.directories.more.emplace_back("data2");
  start();
  const cluster::NodeStats before = node->stats();
  machine.break_disk("data2");
  for (u64 n = 0; n < 4; ++n) {
    std::vector<Buffer> bytes(1, Buffer::copy_of("a shard"));
    ASSERT_TRUE((*sim::run(world, machine, node->shards().write({SegmentId{n}, 0, 1}, std::move(bytes))))
                    .has_value());
  }
  const cluster::NodeStats after = node->stats();
  EXPECT_EQ(after.disk_fault, "") << "the node as a whole is in use";
  EXPECT_NE(after.incarnation, before.incarnation) << "others must ask what is still here";
  EXPECT_EQ(before.raw_total - after.raw_total, 2_GiB);
  const std::vector<Device> devices = node->devices();
  ASSERT_EQ(devices.size(), 2u);
  EXPECT_EQ(devices[0].fault, "");
  EXPECT_TRUE(devices[1].fault.contains("data2")) << devices[1].fault;
}

TEST_F(NodeTest, IsOutOfUseWithoutTheDiskOfItsLogs) {
  options.directories.more.emplace_back("data2");
  start();
  machine.break_disk("data");
  std::vector<Buffer> bytes(1, Buffer::copy_of("a shard"));
  ASSERT_TRUE(
      (*sim::run(world, machine, node->shards().write({SegmentId{1}, 0, 1}, std::move(bytes)))).has_value());
  EXPECT_NE(node->stats().disk_fault, "");
}

TEST_F(NodeTest, DoesNotBeginAClusterThatHasGrown) {
  options.spec.others.emplace_back("b:7400");
  node = std::make_unique<Node>(machine, options);
  const auto started = sim::run(world, machine, node->start());
  ASSERT_TRUE(started && !started->has_value());
  EXPECT_TRUE(started->error().text.contains("start them first")) << started->error().text;
}

TEST_F(NodeTest, ListensAtItsOwnAddressDespiteTheOldDefault) {
  options.listen = "127.0.0.1:7700";
  start();
  EXPECT_TRUE(node->address().ends_with(":7400")) << node->address();
}

}  // namespace
}  // namespace claudefs::node
