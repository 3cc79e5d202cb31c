// Goal: a cache volume keeps its size, evicts in LRU order and nowhere else, and a get is a whole value or a
// timely miss. Method: simulated clusters, with directories that split early.
#include "base/tests/with_mutant.h"
#include "data/operations.h"
#include "kv/cache.h"
#include "meta/cache.h"
#include "meta/redundancy.h"
#include "simulator/invariants.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace cache_volume_test {

using namespace std::chrono_literals;
using Keys = std::vector<std::string>;
constexpr u16 kShards = 4;
constexpr u64 kValue = 32_KiB, kFit = 32, kCapacity = kFit * kValue;
constexpr runtime::Duration kDeadline = 3s;

Keys keys(u64 first, u64 count) {
  Keys out;
  for (u64 i = 0; i < count; ++i) out.push_back(std::to_string(first + i));
  return out;
}

struct Rig : FileRig {
  explicit Rig(u32 servers, u64 seed = 1)
      : FileRig({.seed = seed,
                 .servers = servers,
                 .clients = 0,
                 .shards = kShards,
                 .trash = true,
                 .split_at = 16}) {
    ordinary = write("ordinary", noise_for("ordinary", kValue));
    volume = run(files().create_volume("kv", {.cache = true})).value().id;
    set(kCapacity, 0);
    mount("kv");
    reopen();
  }
  void set(u64 bytes, u64 ttl) {
    EXPECT_TRUE(call({}, meta::SetCachePolicy{"kv", bytes, ttl}));
    world.run_for(3s);
  }
  void reopen(meta::Caller caller = {}) {
    cache =
        run(kv::Cache::open(*machines.back().node, *machines.back().mount, std::move(caller), 077)).value();
  }
  // The oracle: in time, and each buffer has its whole value or is untouched. Returns the number of
  // successes.
  u64 batch(kv::Operation operation, const Keys& wanted) {
    kv::Batch batch{operation};
    std::vector<Buffer> buffers;
    for (const std::string& key : wanted) {
      buffers.push_back(noise_for(operation == kv::Operation::put ? key : "unused", value_bytes));
      batch.entries.push_back({key, buffers.back().mutable_span()});
    }
    const runtime::Instant began = world.now();
    run(cache->run(root(), &batch, machines.back().node->now() + kDeadline));
    EXPECT_LE(world.now() - began, kDeadline + 10ms);
    u64 successes = 0;
    for (std::size_t i = 0; i < wanted.size(); ++i) {
      const bool hit = batch.entries[i].result.has_value();
      successes += hit;
      if (operation == kv::Operation::get)
        EXPECT_TRUE(buffers[i] == noise_for(hit ? wanted[i] : "unused", value_bytes)) << wanted[i];
    }
    return successes;
  }
  u64 put(const Keys& wanted) { return batch(kv::Operation::put, wanted); }
  u64 get(const Keys& wanted) { return batch(kv::Operation::get, wanted); }
  u64 used() {
    u64 bytes = 0;
    for (u16 shard = 0; shard < kShards; ++shard)
      bytes += call(ShardId{shard}, meta::ReadCacheUsage{volume}).value().usage.bytes;
    return bytes;
  }
  void audit() {
    const Complain complain = [](const std::string& why) { ADD_FAILURE() << why; };
    await_quiet(cluster, 2min, complain);
    check_replicas(cluster, 2min, complain);
    check_references(cluster, 2min, complain);
    for (u16 shard = 0; shard < kShards; ++shard)
      EXPECT_EQ(call(ShardId{shard}, meta::ShardUsage()).value().trashed_inodes, 0u);
    EXPECT_EQ(call(ordinary.shard(), meta::GetAttributes{ordinary}).value().inode.nlink, 1u);
  }

  InodeId ordinary{};
  VolumeId volume{};
  u64 value_bytes = kValue;
  std::unique_ptr<kv::Cache> cache;
};

TEST(CacheVolume, ten_times_the_capacity_evicts_the_least_recently_used) {
  Rig rig(1);
  ASSERT_EQ(rig.put({"hot"}), 1u);
  for (u64 first = 0; first < 10 * kFit; first += 8) {
    rig.reopen();
    ASSERT_EQ(rig.put(keys(first, 8)), 8u);
    ASSERT_EQ(rig.get({"hot"}), 1u) << first;
    rig.world.run_for(1500ms);
    ASSERT_LE(rig.used(), kCapacity) << first;
  }
  EXPECT_TRUE(meta::is_split(rig.call(rig.root().shard(), meta::GetAttributes{rig.root()}).value().inode));
  EXPECT_EQ(rig.used(), kCapacity);
  EXPECT_EQ(rig.get(keys(10 * kFit - 24, 24)), 24u);
  EXPECT_EQ(rig.get(keys(0, 9 * kFit)), 0u);
  rig.audit();
  ASSERT_TRUE(rig.call({}, meta::DeleteVolume{"kv", true}));
  rig.world.run_for(10s);
  EXPECT_EQ(rig.used(), 0u);
  rig.audit();
}

TEST(CacheVolume, values_are_read_and_replaced_after_their_directory_has_split) {
  Rig rig(1);
  for (const u64 bytes : {kValue, u64{1}, u64{0}, kValue - 1}) {
    rig.value_bytes = bytes;
    ASSERT_EQ(rig.put(keys(0, kFit)), kFit);
    rig.world.run_for(3s);
    EXPECT_EQ(rig.get(keys(0, kFit)), kFit);
  }
  EXPECT_TRUE(rig.read("5") == noise_for("5", kValue - 1));
  rig.reopen({1000, 1000, {}});
  EXPECT_EQ(rig.get(keys(0, kFit)), 0u);
  EXPECT_EQ(rig.put(keys(0, 2 * kFit)), 0u);
  rig.audit();
}

TEST(CacheVolume, files_of_a_mount_expire_under_all_their_names) {
  Rig rig(1);
  std::vector<InodeId> directories;
  for (const std::string& name : keys(0, 4))
    directories.push_back(
        rig.call(rig.root().shard(), meta::MakeDirectory{rig.root(), name, 0755}).value().inode.id);
  for (const InodeId directory : directories) {
    const InodeId file = rig.write("new", noise_for("new", kValue));
    ASSERT_TRUE(rig.run(rig.files().link(file, directory, "link", {})));
    ASSERT_TRUE(rig.run(rig.files().rename({rig.root(), "new", directory, "moved"})));
  }
  rig.write("read", noise_for("read", kValue));
  rig.set(kCapacity, 15);
  EXPECT_EQ(rig.used(), 5 * kValue);
  for (int i = 0; i < 6; ++i) {
    ASSERT_TRUE(rig.find("read"));
    EXPECT_TRUE(rig.read("read") == noise_for("read", kValue));
    rig.world.run_for(5s);
  }
  EXPECT_EQ(rig.used(), kValue);
  for (const InodeId directory : directories)
    EXPECT_EQ(rig.run(rig.files().get_attributes(directory)).value().size, 0u);
  rig.audit();
}

TEST(CacheVolume, nothing_is_evicted_from_an_ordinary_volume) {
  Rig rig(1);
  EXPECT_FALSE(rig.call({}, meta::SetCachePolicy{"default", kCapacity, 1}));
  const meta::CachedName name{rig.ordinary, meta::kRootInode, meta::kRootInode, "ordinary"};
  EXPECT_FALSE(rig.call({}, meta::EvictName{name}));
  EXPECT_TRUE(rig.call({}, meta::EvictFiles{{meta::Hlc{~u64{0}}, {}}, {name}}));
  EXPECT_TRUE(rig.call({}, meta::TellCachePolicy{meta::kDefaultVolume, {1, 1}}));
  EXPECT_FALSE(rig.call({}, meta::PutFiles{meta::kRootInode, {}, {{"ordinary", {}}}}));
  rig.world.run_for(5s);
  rig.audit();
}

TEST(CacheVolume, a_lost_value_is_a_miss_and_can_be_stored_again) {
  Rig rig(3);
  EXPECT_FALSE(rig.call({}, meta::SetRedundancy{"default", {2, 0}}));
  ASSERT_TRUE(rig.call({}, meta::SetRedundancy{"kv", {3, 0}}));
  rig.set(64_MiB, 0);
  rig.value_bytes = 2800_KiB;  // a segment, so that each value is on all servers
  ASSERT_EQ(rig.put(keys(0, 2)), 2u);
  Server& lost = *rig.cluster.servers().back();
  rig.cluster.crash_server(lost);
  rig.world.run_for(10s);
  EXPECT_EQ(rig.get(keys(0, 2)), 0u);
  rig.cluster.wipe_server(lost);
  rig.cluster.start_server(lost);
  rig.world.run_for(40s);
  EXPECT_EQ(rig.batch(kv::Operation::lookup, keys(0, 2)), 2u);
  EXPECT_EQ(rig.get(keys(0, 2)), 0u);
  EXPECT_EQ(rig.batch(kv::Operation::lookup, keys(0, 2)), 0u);
  EXPECT_EQ(rig.put(keys(0, 2)), 2u);
  rig.world.run_for(30s);
  EXPECT_EQ(rig.get(keys(0, 2)), 2u);
  rig.audit();
}

// --gtest_random_seed tries other seeds.
TEST(CacheVolume, servers_crash_during_puts_gets_and_eviction) {
  Rig rig(3, static_cast<u64>(GTEST_FLAG_GET(random_seed)));
  sim::RandomStream random = rig.world.stream("cache faults");
  u64 hits = 0;
  for (u64 round = 0; round < 12; ++round) {
    Server& server = *rig.cluster.servers()[random.between(0, 2)];
    rig.world.after(std::chrono::microseconds(random.between(0, round % 2 == 0 ? 20'000 : 1'100'000)),
                    [&] { rig.cluster.crash_server(server); });
    for (int i = 0; i < 4; ++i) {
      rig.put(keys(random.between(0, 80), 12));
      hits += rig.get(keys(random.between(0, 60), 32));
      rig.world.run_for(300ms);
    }
    rig.cluster.start_server(server);
    rig.world.run_for(4s);
  }
  EXPECT_GT(hits, 100u);
  rig.world.run_for(40s);
  EXPECT_LE(rig.used(), kCapacity);
  EXPECT_EQ(rig.get(keys(0, 100)) * kValue, rig.used());
  rig.audit();
}

TEST(DedupeOff, equal_files_share_no_chunk) {
  FileRig rig({.servers = 1, .clients = 0, .shards = 1});
  ASSERT_TRUE(rig.run(rig.files().create_volume("plain", {.dedupe = meta::Dedupe::off})));
  rig.mount("plain");
  const Buffer content = noise_for("same", 1_MiB);
  for (const char* name : {"a", "b"}) rig.write(name, content);
  EXPECT_EQ(rig.machines.back().mount->chunks()->stats().chunks_deduplicated, 0u);
  EXPECT_TRUE(rig.read("a") == content);
  rig.world.run_for(5s);
  EXPECT_GE(rig.call({}, data::StorageSummary()).value().live_bytes, 2_MiB);
  rig.mount("plain");
  EXPECT_TRUE(rig.read("a") == content && rig.read("b") == content);
}

}  // namespace cache_volume_test
}  // namespace claudefs::simulator
