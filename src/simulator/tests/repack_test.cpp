// Goal: partly overwritten files settle at no more than 1.5 times their live bytes, and nobody can tell.
// Method: a simulated cluster, and a copy of each file in memory.
#include "codec/chunk_name.h"
#include "data/operations.h"
#include "meta/snapshots.h"
#include "simulator/invariants.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace repack_test {

using namespace std::chrono_literals;

struct Repack : ::testing::Test {
  static constexpr u16 kShards = 2;
  void SetUp() override {
    file =
        rig.run(rig.files().create_file({.parent = rig.root(), .name = "f", .mode = 0644}, {.write = true}))
            .value();
  }
  void write(u64 offset, u64 length) {
    const Buffer bytes = noise_for(std::to_string(++writes), length);
    model.resize(std::max<u64>(model.size(), offset + length));
    model.replace(offset, length, bytes.text());
    ASSERT_TRUE(rig.run(rig.files().write(file.handle, offset, bytes)));
    ASSERT_TRUE(rig.run(rig.files().fsync(file.handle)));
  }
  // Leaves 8 KiB of every 64.
  void trim(u64 begin, u64 end) {
    for (u64 at = begin + 8_KiB; at < end; at += 64_KiB) {
      model.replace(at, 56_KiB, 56_KiB, '\0');
      ASSERT_TRUE(
          rig.run(rig.files().allocate(file.handle, {client::AllocateMode::punch_hole, true, at, 56_KiB})));
    }
    ASSERT_TRUE(rig.run(rig.files().fsync(file.handle)));
  }
  u64 stored() {
    u64 bytes = 0;
    for (u16 shard = 0; shard < kShards; ++shard)
      bytes += rig.call(ShardId{shard}, data::StorageSummary()).value().live_bytes;
    return bytes;
  }
  meta::GetExtentsReply extents() {
    return rig.call(file.inode.id.shard(), meta::GetExtents{file.inode.id, 0, model.size(), 8192}).value();
  }
  // The writer still has the old extents cached, and a new mount has nothing.
  void expect_settled() {
    rig.world.run_for(40s);
    EXPECT_LE(stored(), extents().inode.allocated_bytes * 3 / 2);
    EXPECT_TRUE(rig.read("f").text() == model);
    rig.mount(meta::kDefaultVolumeName);
    EXPECT_TRUE(rig.read("f").text() == model);
    check_references(rig.cluster, 30s, [](const std::string& why) { ADD_FAILURE() << why; });
  }
  meta::SnapshotRef snapshot(const std::string& name) {
    const auto queued = rig.call({}, meta::CreateSnapshot{.volume = meta::kDefaultVolume, .name = name});
    rig.world.run_for(2s);
    return queued.value().ref;
  }
  std::string read_in_snapshot(const std::string& name) {
    const InodeId id = rig.run(rig.files().resolve(".snapshots/" + name + "/f")).value().id;
    const client::HandleId handle = rig.run(rig.files().open(id, {})).value().handle;
    return std::string(
        Buffer::join(rig.run(rig.files().read(handle, 0, model.size())).value().pieces).text());
  }

  FileRig rig{{.servers = 3, .clients = 0, .shards = kShards}};
  client::Opened file;
  std::string model;
  u64 writes = 0;
};

TEST_F(Repack, a_log_that_rewrites_its_tail_shrinks_and_keeps_its_attributes) {
  for (u64 i = 0; i < 40; ++i) write(i * 8_KiB, 128_KiB);
  const meta::Inode before = extents().inode;
  rig.world.run_for(10s);
  EXPECT_EQ(wire::encode(extents().inode).text(), wire::encode(before).text());
  expect_settled();
}

TEST_F(Repack, a_trimmed_image_shrinks_across_regions_and_again_after_a_truncation) {
  write(7_MiB, 2_MiB);
  trim(7_MiB, 9_MiB);
  rig.world.run_for(10s);
  model.resize(7_MiB + 4_KiB);
  ASSERT_TRUE(rig.run(rig.files().set_attributes(file.inode.id, {.size = model.size()})));
  expect_settled();
}

TEST_F(Repack, the_new_chunks_of_a_large_file_have_a_home) {
  write(0, 8_MiB);
  trim(6_MiB, 8_MiB);
  expect_settled();
  for (const meta::Extent& extent : extents().extents)
    if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content);
        ref != nullptr && extent.offset >= 6_MiB)
      EXPECT_TRUE(codec::is_homed(ref->hash)) << extent.offset;
}

TEST_F(Repack, the_idle_part_of_a_busy_file_shrinks) {
  write(0, 2_MiB);
  trim(0, 2_MiB);
  for (int i = 0; i < 30; ++i, rig.world.run_for(1s)) write(20_MiB, 100);
  EXPECT_LE(stored(), extents().inode.allocated_bytes * 3 / 2);
  expect_settled();
}

TEST_F(Repack, only_snapshots_from_before_the_writes_delay_it) {
  write(0, 1_MiB);
  const std::string whole = model;
  const meta::SnapshotRef early = snapshot("early");
  trim(0, 1_MiB);
  const std::vector<meta::Extent> before = extents().extents;
  rig.world.run_for(20s);
  const meta::SnapshotRef late = snapshot("late");
  rig.world.run_for(20s);
  EXPECT_TRUE(extents().extents == before);
  EXPECT_TRUE(read_in_snapshot("early") == whole);
  ASSERT_TRUE(rig.call({}, meta::DeleteSnapshots{early.volume, {early.id}}));
  rig.world.run_for(40s);
  EXPECT_FALSE(extents().extents == before);
  EXPECT_TRUE(read_in_snapshot("late") == model);
  ASSERT_TRUE(rig.call({}, meta::DeleteSnapshots{late.volume, {late.id}}));
  expect_settled();
}

TEST_F(Repack, a_snapshot_delays_only_the_chunks_that_it_has) {
  write(0, 256_KiB);
  const std::string whole = model;
  const meta::SnapshotRef early = snapshot("early");
  write(256_KiB, 4_MiB);
  trim(0, model.size());
  rig.world.run_for(40s);
  EXPECT_LE(stored(), whole.size() + extents().inode.allocated_bytes * 3 / 2);
  EXPECT_TRUE(read_in_snapshot("early") == whole);
  ASSERT_TRUE(rig.call({}, meta::DeleteSnapshots{early.volume, {early.id}}));
  expect_settled();
  EXPECT_LE(stored(), extents().inode.allocated_bytes * 5 / 4);
}

TEST_F(Repack, writes_and_crashes_during_it_lose_nothing) {
  sim::RandomStream random(1, "repack");
  for (u64 round = 0; round < 4; ++round) {
    const u64 begin = round * 8_MiB;
    write(begin, 512_KiB);
    trim(begin, begin + 512_KiB);
    rig.world.faults().disk_delay_min = rig.world.faults().disk_delay_max = 50ms;
    // The repack is under way when its new chunks arrive at a node.
    const auto held = [&] {
      u64 bytes = 0;
      for (const auto& server : rig.cluster.servers()) bytes += server->node->stats().journal_bytes;
      return bytes;
    };
    rig.world.run_for(4500ms);
    const u64 before = held();
    rig.world.run_until([&] { return held() > before; }, 5s);
    write(begin + 64_KiB * random.between(0, 7), 100);
    rig.world.faults().disk_delay_min = rig.world.faults().disk_delay_max = 100us;
    if (round % 2 != 0) rig.cluster.restart_server(*rig.cluster.servers()[random.between(0, 2)]);
    rig.world.run_for(10s);
  }
  rig.world.run_for(60s);
  expect_settled();
}

}  // namespace repack_test
}  // namespace claudefs::simulator
