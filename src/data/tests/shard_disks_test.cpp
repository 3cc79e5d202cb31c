// Goal: a node with several data disks loses only what lay on the disk that fails, and goes on with the
// others. Method: disks in memory that fail in each way once.
#include "data/shard_disks.h"

#include <gtest/gtest.h>

#include "data/tests/fake_cluster.h"
#include "sim/run.h"

namespace claudefs::data {
namespace shard_disks_test {

store::ShardKey key(u64 segment) { return {SegmentId{segment}, 0, 1}; }

struct Rig {
  explicit Rig(std::size_t count = 3) {
    std::vector<ShardDisks::Disk> joined;
    for (std::size_t i = 0; i < count; ++i) {
      auto disk = std::make_unique<MemoryShardStore>(node);
      disk->capacity = 1'000'000;
      disks.push_back(disk.get());
      joined.push_back({fmt::format("/disk{}", i), std::move(disk)});
    }
    shards = ShardDisks::create(node, std::move(joined));
  }
  Result<void> write(u64 segment, std::size_t bytes = 1000) {
    std::vector<Buffer> data(1, Buffer::copy_of(std::string(bytes, static_cast<char>('a' + segment % 26))));
    return *sim::run(world, node, shards->write(key(segment), std::move(data)));
  }
  Result<Buffer> read(u64 segment) { return *sim::run(world, node, shards->read(key(segment), 0, 1000)); }
  std::size_t disk_of(u64 segment) const {
    for (std::size_t i = 0; i < disks.size(); ++i)
      if (disks[i]->contains(key(segment))) return i;
    return disks.size();
  }

  sim::World world{1};
  sim::Node& node = world.add_node("n");
  std::vector<MemoryShardStore*> disks;
  std::unique_ptr<ShardDisks> shards;
};

TEST(ShardDisks, NewOnesAreSpreadByFreeSpace) {
  Rig rig;
  rig.disks[2]->capacity = 2'000'000;
  for (u64 n = 0; n < 2000; ++n) ASSERT_TRUE(rig.write(n).has_value());
  for (std::size_t i = 0; i < 3; ++i)
    EXPECT_NEAR(static_cast<double>(rig.disks[i]->shards.size()), i == 2 ? 1000 : 500, 60) << i;
  EXPECT_EQ(rig.shards->used_bytes(), 2'000'000u);
  EXPECT_EQ(rig.shards->capacity_bytes(), 4'000'000u);
  EXPECT_EQ(rig.shards->list().size(), 2000u);
  for (u64 n = 2000; n < 4000; ++n) ASSERT_TRUE(rig.write(n).has_value()) << "all space can be used";
}

TEST(ShardDisks, ANewOneDoesNotTakeAllWrites) {
  Rig rig(8);
  for (u64 n = 0; n < 3500; ++n) rig.disks[n % 7]->shards[key(n)] = std::string(1000, 'a');
  for (u64 n = 3500; n < 3900; ++n) ASSERT_TRUE(rig.write(n).has_value());
  EXPECT_GT(rig.disks[7]->shards.size(), 400u / 8) << "it catches up";
  EXPECT_LT(rig.disks[7]->shards.size(), 400u * 3 / 10);
}

TEST(ShardDisks, OneThatFailsIsTakenOutAlone) {
  Rig rig;
  for (u64 n = 0; n < 30; ++n) ASSERT_TRUE(rig.write(n).has_value());
  const std::size_t lost = rig.disks[1]->shards.size();
  ASSERT_GT(lost, 0u);
  rig.disks[1]->write_error = Errc::io_error;
  for (u64 n = 30; n < 60; ++n) ASSERT_TRUE(rig.write(n).has_value()) << "another disk takes it";
  EXPECT_TRUE(rig.shards->fault(1).contains("/disk1 failed a write")) << rig.shards->fault(1);
  EXPECT_TRUE(rig.shards->fault(0).empty() && rig.shards->fault(2).empty());
  EXPECT_EQ(rig.shards->capacity_bytes(), 2'000'000u);
  EXPECT_EQ(rig.shards->list().size(), 60 - lost);
  for (u64 n = 0; n < 60; ++n) {
    EXPECT_EQ(rig.shards->contains(key(n)), rig.disk_of(n) != 1) << "what it held must be made anew";
    EXPECT_TRUE(rig.read(n).has_value()) << "it is still read where that works";
  }
  for (u64 n = 0; n < 30; ++n) ASSERT_TRUE(rig.write(n).has_value());  // it is made anew
  EXPECT_EQ(rig.shards->list().size(), 60u);
}

TEST(ShardDisks, OneThatFailsReadsIsTakenOutAlone) {
  Rig rig;
  for (u64 n = 0; n < 30; ++n) ASSERT_TRUE(rig.write(n).has_value());
  rig.disks[0]->fails_reads = true;
  for (u64 n = 0; n < 30; ++n) EXPECT_EQ(rig.read(n).has_value(), rig.disk_of(n) != 0);
  EXPECT_FALSE(rig.shards->fault(0).empty());
  EXPECT_TRUE(rig.shards->fault(1).empty() && rig.shards->fault(2).empty());
}

TEST(ShardDisks, AFullOneIsNoFault) {
  Rig rig;
  rig.disks[0]->full = true;
  for (u64 n = 0; n < 9; ++n) ASSERT_TRUE(rig.write(n).has_value());
  rig.disks[1]->full = rig.disks[2]->full = true;
  EXPECT_EQ(rig.write(9).error().code, Errc::no_space);
  rig.disks[2]->write_error = Errc::io_error;
  rig.disks[2]->full = false;
  EXPECT_EQ(rig.write(9).error().code, Errc::no_space) << "disks that are sound only lack room";
  EXPECT_TRUE(rig.shards->fault(0).empty() && rig.shards->fault(1).empty());
}

TEST(ShardDisks, WithoutAnyTheNodeSaysSo) {
  Rig rig;
  for (MemoryShardStore* disk : rig.disks) disk->write_error = Errc::not_found;
  for (int i = 0; i < 2; ++i) EXPECT_EQ(rig.write(1).error().code, Errc::io_error);
  EXPECT_EQ(rig.shards->capacity_bytes(), 0u);
}

TEST(ShardDisks, ACopyOnADiskThatWasAwayGoesOnceTheOtherIsVerified) {
  Rig rig(2);
  for (MemoryShardStore* disk : rig.disks) disk->shards[key(1)] = std::string(1000, 'b');
  EXPECT_EQ(rig.shards->list().size(), 1u);
  rig.disks[0]->damaged.insert(key(1));
  EXPECT_TRUE(rig.read(1).has_value());
  EXPECT_TRUE((*sim::run(rig.world, rig.node, rig.shards->verify(key(1)))).has_value());
  EXPECT_EQ(rig.disk_of(1), 1u) << "the good one stays";
  EXPECT_TRUE((*sim::run(rig.world, rig.node, rig.shards->remove(key(1)))).has_value());
  EXPECT_FALSE(rig.shards->contains(key(1)));
}

}  // namespace shard_disks_test
}  // namespace claudefs::data
