// Goal: files that are never idle keep little in the metadata, and a full metadata device refuses new data,
// but loses nothing and lets go of old data. Method: a simulated cluster, and a copy of each file in memory.
#include "client/trash.h"
#include "meta/snapshots.h"
#include "simulator/invariants.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace inline_data_test {

using namespace std::chrono_literals;

struct InlineData : ::testing::Test {
  explicit InlineData(bool fast_devices = false, u16 shards = 2)
      : rig({.servers = 3,
             .clients = 0,
             .shards = shards,
             .trash = true,
             .fast_devices = fast_devices,
             .server_bytes = 512_MiB}),
        file(create("f").value()) {}
  Result<client::Opened> create(const std::string& name) {
    return rig.run(
        rig.files().create_file({.parent = rig.root(), .name = name, .mode = 0644}, {.write = true}));
  }
  // Only the write may fail: what it has accepted must become durable.
  Result<void> write(u64 offset, const Buffer& bytes) {
    TRY(rig.run(rig.files().write(file.handle, offset, bytes)));
    model.resize(std::max<u64>(model.size(), offset + bytes.size()));
    model.replace(offset, bytes.size(), bytes.text());
    EXPECT_TRUE(rig.run(rig.files().fsync(file.handle)));
    return {};
  }
  Result<void> write(u64 offset, u64 length) {
    return write(offset, noise_for(std::to_string(++writes), length));
  }
  u64 inline_bytes() {
    u64 bytes = 0;
    for (u16 shard = 0; shard < rig.cluster.options().shards; ++shard)
      bytes += rig.call(ShardId{shard}, meta::ShardUsage()).value().inline_bytes;
    return bytes;
  }
  meta::SnapshotRef snapshot(const std::string& name) {
    const auto queued = rig.call({}, meta::CreateSnapshot{.volume = meta::kDefaultVolume, .name = name});
    rig.world.run_for(2s);
    return queued.value().ref;
  }
  std::string read_path(const std::string& path) {
    const meta::Inode inode = rig.run(rig.files().resolve(path)).value();
    const client::HandleId handle = rig.run(rig.files().open(inode.id, {})).value().handle;
    return std::string(Buffer::join(rig.run(rig.files().read(handle, 0, inode.size)).value().pieces).text());
  }
  // The writer still has the old extents cached, and a new mount has nothing.
  void expect_settled() {
    rig.world.run_for(40s);
    EXPECT_EQ(inline_bytes(), 0u);
    EXPECT_TRUE(rig.read("f").text() == model);
    rig.mount(meta::kDefaultVolumeName);
    EXPECT_TRUE(rig.read("f").text() == model);
    check_references(rig.cluster, 30s, [](const std::string& why) { ADD_FAILURE() << why; });
  }

  FileRig rig;
  client::Opened file;
  std::string model;
  u64 writes = 0;
};

TEST_F(InlineData, a_busy_log_becomes_chunks_while_it_is_written_and_snapshots_keep_their_part) {
  std::string early;
  u64 most = 0;
  for (int record = 0; record < 300; ++record, rig.world.run_for(100ms)) {
    ASSERT_TRUE(write(model.size(), 10'000));
    most = std::max(most, inline_bytes());
    if (record != 100) continue;
    snapshot("early");
    early = model;
  }
  EXPECT_LT(most, model.size() / 4);
  EXPECT_TRUE(read_path(".snapshots/early/f") == early);
  expect_settled();
}

TEST_F(InlineData, a_log_that_is_unlinked_and_a_slow_one_do_not_pile_up) {
  for (int record = 0; record < 12; ++record, rig.world.run_for(8s)) ASSERT_TRUE(write(model.size(), 100));
  EXPECT_EQ(rig.call(file.inode.id.shard(), meta::GetExtents{file.inode.id, 0, 1_MiB})->extents.size(), 1u);
  ASSERT_TRUE(rig.run(rig.files().unlink(rig.root(), "f", {})));
  for (int record = 0; record < 200; ++record, rig.world.run_for(100ms))
    ASSERT_TRUE(write(model.size(), 10'000));
  EXPECT_LT(inline_bytes(), model.size() / 4);
}

TEST_F(InlineData, overwrites_truncations_and_crashes_during_it_lose_nothing) {
  sim::RandomStream random(1, "inline");
  rig.world.faults().disk_delay_min = rig.world.faults().disk_delay_max = 20ms;
  for (int step = 1; step <= 600; ++step) {
    ASSERT_TRUE(
        write(8_MiB - 256_KiB + random.between(0, 63) * 8_KiB, random.between(0, 3) == 0 ? 700 : 8_KiB));
    if (step % 90 == 0) {
      model.resize(model.size() - random.between(0, 40_KiB));
      ASSERT_TRUE(rig.run(rig.files().set_attributes(file.inode.id, {.size = model.size()})));
    }
    if (step % 250 == 0) rig.cluster.restart_server(*rig.cluster.servers()[random.between(0, 2)]);
    if (step % 25 == 0) ASSERT_TRUE(rig.read("f").text() == model) << step;
  }
  rig.world.run_for(60s);
  expect_settled();
}

struct FullDevice : InlineData {
  explicit FullDevice(u16 shards = 2) : InlineData(true, shards) {}
  void leave_free(std::optional<u64> bytes) {
    for (const auto& server : rig.cluster.servers()) server->machine->fill_disk(bytes);
    rig.world.run_for(25s);
  }
  bool has_alert(const std::string& kind) {
    return std::ranges::any_of(rig.cluster.servers()[0]->node->service().alerts(),
                               [&](const cluster::Alert& alert) {
                                 return alert.kind == kind && alert.text.contains(kFastDirectory);
                               });
  }
  // Other data takes all but the devices' reserve. Returns what is free.
  u64 fill() {
    u64 free = 70_MiB;
    while (!has_alert("metadata_device_full") && free != 0) leave_free(free -= 2_MiB);
    leave_free(free -= 2_MiB);
    return free;
  }
  Result<void> set_xattr(InodeId inode, int number) {
    return rig.run(
        rig.files().set_xattr(inode, fmt::format("user.{}", number), noise_for("x", 60_KiB), {}, {}));
  }
  // A mount may make a limited number of changes by itself before it hears of the refusal.
  template <class Change>
  static void expect_refused_within(int most, Change change) {
    Result<void> done;
    for (int number = 0; number < most && done; ++number) done = change(number);
    ASSERT_FALSE(done);
    EXPECT_EQ(done.error().code, Errc::no_space);
  }
};

TEST_F(FullDevice, refuses_what_adds_and_allows_what_removes) {
  ASSERT_TRUE(write(0, 16_KiB));
  for (const char* name : {"removed", "renamed", "cut"}) rig.write(name, noise_for(name, 5'000));
  const meta::SnapshotRef old = snapshot("old");
  const InodeId tagged = rig.write("tagged", {});
  fill();
  expect_refused_within(10, [&](int) { return write(model.size(), 16_KiB); });
  expect_refused_within(500, [&](int number) { return set_xattr(tagged, number); });
  std::vector<std::string> made;
  expect_refused_within(3000, [&](int number) -> Result<void> {
    TRY_ASSIGN(const client::Opened opened, create(std::to_string(number)));
    made.push_back(std::to_string(number));
    return rig.run(rig.files().release(opened.handle));
  });
  EXPECT_TRUE(rig.run(rig.files().sync_all()));
  EXPECT_EQ(rig.call({}, meta::CreateSnapshot{.volume = meta::kDefaultVolume, .name = "new"}).error().code,
            Errc::no_space);

  EXPECT_TRUE(rig.run(rig.files().unlink(rig.root(), "removed", {})));
  EXPECT_TRUE(rig.run(rig.files().rename({rig.root(), "renamed", rig.root(), "other"})));
  EXPECT_TRUE(rig.run(rig.files().set_attributes(rig.find("cut")->id, {.size = 10})));
  EXPECT_TRUE(rig.run(rig.files().sync_all()));
  EXPECT_TRUE(rig.call(rig.root().shard(), meta::EmptyTrash{.before = meta::Hlc{~u64{0}}}));
  EXPECT_TRUE(rig.call({}, meta::DeleteSnapshots{old.volume, {old.id}}));
  expect_settled();
  EXPECT_TRUE(has_alert("metadata_device_full"));
  for (const std::string& name : made) ASSERT_TRUE(rig.find(name)) << name;

  leave_free(std::nullopt);
  EXPECT_FALSE(has_alert("metadata_device_full"));
  rig.write("afterwards", noise_for("afterwards", 5'000));
}

TEST_F(FullDevice, slows_a_writer_that_would_outrun_the_consolidation) {
  leave_free(fill() + 12_MiB);
  const Buffer record = Buffer::copy_of(std::string(16_KiB, 'r'));  // its chunks take no space
  u64 most = 0;
  for (int number = 0; number < 600; ++number) {
    ASSERT_TRUE(write(model.size(), record));
    most = std::max(most, inline_bytes());
  }
  EXPECT_TRUE(has_alert("metadata_device_short"));
  EXPECT_LT(most, 2_MiB);
  expect_settled();
}

struct FullDeviceOfManyShards : FullDevice {
  FullDeviceOfManyShards() : FullDevice(64) {}
};

// The room lasts 20 s, so the writer may add about 600 KiB in a simulated second.
TEST_F(FullDeviceOfManyShards, gives_the_only_growing_shard_all_of_the_room) {
  leave_free(fill() + 12_MiB);
  const Buffer record = Buffer::copy_of(std::string(16_KiB, 'r'));
  for (const runtime::Instant end = rig.world.now() + 10s; rig.world.now() < end;)
    ASSERT_TRUE(write(model.size(), record));
  EXPECT_TRUE(has_alert("metadata_device_short"));
  EXPECT_GT(model.size(), 3_MiB);
}

}  // namespace inline_data_test
}  // namespace claudefs::simulator
