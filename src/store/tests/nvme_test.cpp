// Goal: no strip is lost or torn with discards, atomic writes or zones, and a full device never gets stuck.
// Method: seeded workloads on a simulated namespace, with kills, power cuts and losses of the index.
#include "base/hex.h"
#include "base/tests/noise.h"
#include "sim/run.h"
#include "store/detail/device_head.h"
#include "store/detail/zone_format.h"
#include "store/memory_kv.h"
#include "store/tests/shards_at.h"
#include "store/tests/sim_nvme.h"

namespace claudefs::store {
namespace nvme_test {
using namespace detail;
using namespace std::chrono_literals;
using runtime::Task;

constexpr u64 kMaxLength = 100'000;
constexpr std::size_t kRewritten = std::to_underlying(runtime::Lifetime::rewritten);

SimNamespace conventional(u64 seed, u64 max_atomic_bytes) {
  return {.random{seed, "device"}, .bytes = 7_MiB, .limits = {.max_atomic_bytes = max_atomic_bytes}};
}
SimNamespace zoned(u64 seed, u64 zone_bytes = 1_MiB) {
  return {.random{seed, "device"},
          .bytes = 9 * zone_bytes,
          .zone_bytes = zone_bytes,
          .zone_capacity = zone_bytes / 2 + seed % 4 * 4_KiB,
          .limits = {.max_append_bytes = 32_KiB}};
}
ShardKey key_of(u64 number) { return {SegmentId{number}, 0, 1}; }
Buffer content_of(u64 number) {
  static const Buffer noise = Buffer::adopt(noise_text(2 * kMaxLength, 1));
  return noise.slice(number % kMaxLength, 1 + sim::mix(number) % kMaxLength);
}

struct Rig {
  explicit Rig(SimNamespace with)
      : device(std::move(with)), world(device.random.next()), node(world.add_node("a")), env(node, device) {}

  template <class T>
  auto run(Task<T> task) {
    return sim::run(world, node, std::move(task), 1h).value();
  }
  Task<Result<void>> open() {
    const StripIndexOptions index{kv.get(), kDevice, 1h};
    shards = co_await ShardStore::open_device(env, "nvme", 1_GiB, index);
    co_return Result<void>();
  }
  Task<Result<void>> read(u64 number) {
    const Buffer wanted = content_of(number);
    const Buffer got = co_await shards->read(key_of(number), 0, static_cast<u32>(wanted.size()));
    EXPECT_TRUE(got == wanted) << number;
    co_return Result<void>();
  }
  Task<Result<void>> write() {
    const u64 number = ++issued;
    co_await shards->write(key_of(number), std::vector(1, content_of(number)));
    kept.insert(number);
    co_return Result<void>();
  }
  u64 pick() { return *std::next(kept.begin(), static_cast<i64>(device.random.between(0, kept.size() - 1))); }
  Task<void> remove(u64 number) {
    kept.erase(number);
    EXPECT_TRUE(co_await shards->remove(key_of(number)));
    removed.insert(number);
  }
  // Keeps the device full. Only the store's own limit may refuse a write.
  Task<void> churn(u64 writes, runtime::Duration pause = {}) {
    while (writes != 0 && !::testing::Test::HasFailure()) {
      co_await node.executor().sleep(pause);
      if (const Result<void> written = co_await write()) {
        --writes;
      } else {
        EXPECT_TRUE(written.error().text.ends_with("bytes are used")) << written.error().text;
        for (u64 n = device.random.between(1, 4); n != 0 && !kept.empty(); --n) co_await remove(pick());
      }
    }
  }
  Task<void> keep_reading() {
    for (;;) {
      co_await node.executor().sleep(3ms);
      if (kept.empty()) continue;
      const u64 number = pick();
      const Result<void> got = co_await read(number);
      EXPECT_TRUE(got || (got.error().code == Errc::not_found && !kept.contains(number))) << got.error().text;
    }
  }
  void crash(bool loses_power) {
    node.kill();
    tasks.reset();
    shards.reset();
    if (loses_power) device.lose_power();
    kv->crash(device.random);
    node.restart();
    tasks.emplace(node.executor());
  }
  // Whatever a start shows must be whole, and must stay: a retried write would be acknowledged by it.
  void open_and_check() {
    const Result<void> opened = run(open());
    ASSERT_TRUE(opened) << opened.error().text;
    for (const ShardInfo& info : shards->list()) kept.insert(info.key.segment.value);
    for (const u64 number : kept) {
      const Result<void> got = run(read(number));
      ASSERT_TRUE(got) << number << ": " << got.error().text;
    }
    for (const u64 number : std::exchange(removed, {}))
      if (kept.contains(number)) run(remove(number));  // as the sweeper would
  }
  void crash_repeatedly(int rounds) {
    sim::RandomStream& random = device.random;
    for (int round = 0; round < rounds; ++round) {
      open_and_check();
      if (::testing::Test::HasFailure()) return;
      for (int i = 0; i < 3; ++i) tasks->spawn(churn(1000));
      tasks->spawn(keep_reading());
      const u64 changes = device.changes + random.between(0, 600);
      const u64 resets = random.coin() ? device.counters.zone_resets : ~u64{0};
      world.run_until([&] { return device.changes >= changes || device.counters.zone_resets > resets; }, 10s);
      for (const u64 number : removed) EXPECT_FALSE(shards->contains(key_of(number))) << number;
      if (random.chance(200'000)) {
        crash(false);
        open_and_check();
      }
      crash(true);
      if (random.chance(100'000)) kv = std::make_unique<MemoryKv>();
      if (!random.chance(200'000)) continue;
      (void)sim::run(world, node, open(), random.between_times(0ms, 100ms));
      crash(true);
    }
    open_and_check();
  }

  SimNamespace device;
  sim::World world;
  sim::Node& node;
  SimNvmeEnv env;
  std::unique_ptr<MemoryKv> kv = std::make_unique<MemoryKv>();
  std::unique_ptr<ShardStore> shards;
  std::set<u64> kept, removed;
  u64 issued = 0;
  std::optional<runtime::Scope> tasks{std::in_place, node.executor()};
};

// --gtest_repeat goes on with further seeds.
TEST(Nvme, PowerCutsLoseNothing) {
  static u64 seed = 0;
  for (int mode = 0; mode < 3 && !HasFailure(); ++mode) {
    SCOPED_TRACE(++seed);
    Rig rig(conventional(seed, mode == 0 ? 0 : 64_KiB));
    if (mode == 2) rig.device.atomic_writes_left = 100;
    rig.crash_repeatedly(20);
  }
}

TEST(Nvme, ASlowDiscardNeverHitsReusedUnits) {
  for (u64 seed = 1; seed <= 4; ++seed) {
    Rig rig(conventional(seed, seed % 2 * 64_KiB));
    rig.open_and_check();
    rig.run(rig.churn(25));
    for (int i = 0; i < 12; ++i) rig.run(rig.remove(rig.pick()));
    const u64& discarded = rig.device.counters.feature_bytes[runtime::kDiscard];
    rig.world.run_until([&] { return discarded != 0; }, 10s);
    ASSERT_NE(discarded, 0u);
    rig.run(rig.churn(20));
    rig.crash(true);
    rig.open_and_check();
  }
}

TEST(Nvme, AtomicWritesNeedNoFlushAndKeepTheFormat) {
  Rig rig(conventional(1, 64_KiB));
  rig.open_and_check();
  const u64 flushes = rig.device.counters.flushes;
  const Superblock superblock{.node = NodeId{3}, .device = kDevice};
  ASSERT_TRUE(rig.run(write_device_head(rig.env, "nvme", superblock)));
  rig.run(rig.churn(60));
  EXPECT_EQ(rig.device.counters.flushes, flushes);
  rig.crash(true);
  rig.device.limits = {};
  rig.open_and_check();
  EXPECT_TRUE(rig.run(read_device_head(rig.env, "nvme")).value() == superblock);
}

TEST(Nvme, WritesCarryTheirLifetime) {
  Rig rig(conventional(1, 0));
  rig.open_and_check();
  ASSERT_TRUE(rig.run(rig.shards->write(key_of(1), {Buffer::zeros(12_KiB)})));
  ASSERT_TRUE(rig.run(rig.shards->rewrite(key_of(2), {Buffer::zeros(28_KiB)})));
  EXPECT_EQ(rig.device.counters.written_bytes, (std::array<u64, 3>{8_KiB, 16_KiB, 32_KiB}));
}

TEST(Zones, PowerCutsLoseNothing) {
  static u64 seed = 0;
  for (int i = 0; i < 4 && !HasFailure(); ++i) {
    SCOPED_TRACE(++seed);
    Rig rig(zoned(seed));
    rig.crash_repeatedly(60);
    EXPECT_GT(rig.device.counters.written_bytes[kRewritten], rig.device.zone_capacity);
  }
}

TEST(Zones, AnAppendMayBeInterruptedAtAnyBlock) {
  for (u64 seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Rig rig(zoned(seed));
    rig.open_and_check();
    rig.tasks->spawn(rig.churn(100));
    rig.world.run_until([&] { return rig.device.changes > seed; }, 10s);
    for (const bool loses_power : {seed % 2 == 0, true}) {
      rig.crash(loses_power);
      rig.open_and_check();
    }
    rig.run(rig.churn(1));
  }
}

TEST(Zones, AFullDeviceKeepsTakingWritesAndThenRests) {
  SimNamespace device = zoned(1);
  device.bytes *= 4;
  Rig rig(device);
  rig.open_and_check();
  std::vector<Task<void>> writers;
  for (int i = 0; i < 16; ++i) writers.push_back(rig.churn(100));
  rig.run(runtime::join_all(rig.node.executor(), std::move(writers)));
  EXPECT_GT(rig.device.counters.zone_resets, 100u);
  rig.world.run_for(1min);
  const u64 changes = rig.device.changes;
  rig.world.run_for(1min);
  EXPECT_EQ(rig.device.changes, changes);
  rig.run(rig.shards->stop());
  rig.open_and_check();
}

TEST(Zones, RemovedStripsStayRemovedOnceTheIndexIsDurable) {
  Rig rig(zoned(1));
  rig.open_and_check();
  rig.run(rig.churn(60));
  ASSERT_TRUE(rig.run(rig.kv->flush()));
  rig.crash(true);
  ASSERT_TRUE(rig.run(rig.open()));
  EXPECT_EQ(rig.shards->list().size(), rig.kept.size());
}

TEST(Zones, ADamagedRecordLosesOnlyItsStripsAndOnlyWithoutTheIndex) {
  Rig rig(zoned(1));
  rig.open_and_check();
  rig.run(rig.churn(2));
  rig.device.unreadable.insert(2_MiB + rig.device.visible.written[2_MiB] - kUnitBytes);
  rig.run(rig.churn(10));
  ASSERT_TRUE(rig.run(rig.kv->flush()));
  rig.crash(true);
  rig.open_and_check();
  rig.crash(true);
  rig.kv = std::make_unique<MemoryKv>();
  rig.kept.erase(2);
  rig.open_and_check();
  EXPECT_EQ(rig.kept.size(), 11u);
}

TEST(Zones, CleaningKeepsDamageVisible) {
  Rig rig(zoned(1));
  rig.open_and_check();
  ASSERT_TRUE(rig.run(rig.shards->write(key_of(0), {Buffer::zeros(100)})));
  rig.device.unreadable.insert(2_MiB);
  while (rig.device.visible.written[2_MiB] != 0 && rig.issued < 1000) rig.run(rig.churn(1, 1s));
  EXPECT_EQ(rig.run(rig.shards->verify(key_of(0))).error().code, Errc::corrupt);
}

TEST(Zones, AFailingDeviceLosesNothing) {
  Rig rig(zoned(1));
  rig.open_and_check();
  rig.run(rig.churn(12));
  for (const bool fails : {true, false}) {
    rig.device.fails_appends = fails;
    EXPECT_EQ(rig.run(rig.write()).error().code, Errc::io_error);
  }
  EXPECT_TRUE(rig.run(rig.read(1)));
  for (const u64 from : {2_MiB, 3_MiB, 4_MiB}) {
    ASSERT_TRUE(rig.run(rig.kv->flush()));
    rig.crash(false);
    if (rig.device.visible.written[from] == 0) break;
    for (u64 at = from; at < rig.device.bytes; at += kUnitBytes) rig.device.unreadable.insert(at);
    EXPECT_FALSE(rig.run(rig.open()));
    rig.device.unreadable.clear();
  }
  rig.open_and_check();
}

TEST(Zones, TheSuperblockSurvivesPowerCutsInARow) {
  Rig rig(zoned(1, 32_MiB));
  EXPECT_FALSE(rig.run(look_at_device(rig.env, "nvme"))->superblock);
  Superblock superblock{.device = kDevice};
  ASSERT_TRUE(rig.run(write_device_head(rig.env, "nvme", superblock)));
  EXPECT_TRUE(rig.run(read_device_head(rig.env, "nvme")).value() == superblock);
  for (u32 acknowledged = 1; ++superblock.format < 200;) {
    if (sim::run(rig.world, rig.node, write_device_head(rig.env, "nvme", superblock),
                 rig.device.random.between_times(0ms, 7ms)))
      acknowledged = superblock.format;
    rig.crash(superblock.format % 3 != 0);
    const Result<FoundDirectory> found = rig.run(look_at_device(rig.env, "nvme"));
    ASSERT_TRUE(found && found->superblock);
    EXPECT_GE(found->superblock->format, acknowledged);
  }
}

TEST(Zones, ForeignDataInAnyZoneIsRefused) {
  Rig rig(zoned(1, 32_MiB));
  rig.device.cache(SimNamespace::Change::append, 7 * 32_MiB, Buffer::zeros(4_KiB));
  EXPECT_TRUE(rig.run(look_at_device(rig.env, "nvme")).error().text.contains("blkzone reset"));
}

TEST(Zones, ARecordHasItsDocumentedBytesAndIsValidOnlyInItsPlace) {
  const Strip strip{{{SegmentId{0x11}, 0x22, 0x33}, 0x44}, 9, {{0x55, 1}}};
  const Buffer bytes = encode_zone_record({7, 9, 0x54, {strip}}, 0x56, kDevice);
  EXPECT_EQ(hex_text(bytes.span().first(60)),
            "43465a52969c49c3"
            "070000000000000009000000000000005400000001000000"
            "1100000000000000330000004400000022000100"
            "5500000001000000");
  EXPECT_TRUE(parse_zone_record(bytes, 0x56, 0x40, kDevice)->strips.at(0).pieces() == strip.pieces());
  EXPECT_FALSE(parse_zone_record(bytes, 0x57, 0x40, kDevice));
  EXPECT_FALSE(parse_zone_record(bytes, 0x56, 0x40, DeviceId{}));
}

}  // namespace nvme_test
}  // namespace claudefs::store
