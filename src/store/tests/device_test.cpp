// Goal: a shard on a raw device exists completely or not at all, at whatever moment power is lost; all free
// space can be used; and nobody reads another shard's data. Method: lose power at every single write in every
// way; use devices that are full of holes; damage the tables.
#include <fmt/format.h>

#include <map>
#include <set>
#include <utility>

#include "base/tests/noise.h"
#include "sim/run.h"
#include "store/detail/device_map.h"
#include "store/tests/shards_at.h"

namespace claudefs::store {
namespace device_test {
using namespace detail;
using namespace std::chrono_literals;
using runtime::Task;
using Fate = sim::DiskImage::Fate;

constexpr u64 kBytes = 7_MiB;   // 128 units: one page of entries
constexpr u64 kLarger = 9_MiB;  // 256 units: two pages of entries
const ShardsAt kAt{"device", true};

std::string text_of(ShardKey key, u32 length) {
  return noise_text(length, key.segment.value * 1000 + key.generation);
}
ShardKey key_of(u64 segment, u32 generation = 1) { return {SegmentId{segment}, 0, generation}; }
std::vector<Buffer> pieces(const std::string& text) { return std::vector<Buffer>(1, Buffer::copy_of(text)); }
Task<Result<void>> put(ShardStore& shards, ShardKey key, u32 length) {
  return shards.write(key, pieces(text_of(key, length)));
}
Task<Result<void>> check(ShardStore& shards, ShardKey key, u32 length) {
  const Buffer got = co_await shards.read(key, 0, length);
  if (got.text() != text_of(key, length)) co_return fail(Errc::corrupt, "other bytes than were written");
  co_return co_await shards.verify(key).result();
}

struct Simulated {
  explicit Simulated(u64 seed = 1, u64 bytes = kBytes) : world(seed), node(world.add_node("a")) {
    node.add_device(kAt.path, bytes);
  }
  Result<void> run(Task<Result<void>> work) { return *sim::run(world, node, std::move(work)); }
  void open() {
    shards.reset();
    auto opened = *sim::run(world, node, kAt.open(node, 1_GiB));
    ASSERT_TRUE(opened.has_value()) << opened.error().to_string();
    shards = std::move(*opened);
  }
  sim::World world;
  sim::Node& node;
  std::unique_ptr<ShardStore> shards;
};

TEST(Device, WhateverIsFreeCanBeUsed) {
  Simulated at;
  at.open();
  const u64 units = at.shards->capacity_bytes() / kUnitBytes;
  ASSERT_EQ(units, 128u);
  for (u64 n = 0; n < units; ++n) ASSERT_TRUE(at.run(put(*at.shards, key_of(n), 5000)));
  EXPECT_EQ(at.shards->used_bytes(), at.shards->capacity_bytes());
  EXPECT_EQ(at.run(put(*at.shards, key_of(999), 1)).error().code, Errc::no_space);
  for (u64 n = 0; n < units; n += 2) ASSERT_TRUE(at.run(at.shards->remove(key_of(n))));
  // The space can be used at once, in 64 pieces, up to the last unit.
  const u32 large = 64 * kUnitBytes - kShardBlock;
  ASSERT_EQ(units_of_shard(large), 64u);
  ASSERT_TRUE(at.run(put(*at.shards, key_of(1000), large)));
  EXPECT_EQ(at.run(put(*at.shards, key_of(999), 1)).error().code, Errc::no_space);
  for (int round = 0; round < 2; ++round) {
    const Result<void> good = at.run(check(*at.shards, key_of(1000), large));
    EXPECT_TRUE(good) << good.error().to_string();
    for (u64 n = 1; n < units; n += 2) EXPECT_TRUE(at.run(check(*at.shards, key_of(n), 5000))) << n;
    EXPECT_EQ(at.shards->used_bytes(), at.shards->capacity_bytes());
    at.open();
  }
}

TEST(Device, WhoReadsAShardThatIsRemovedReadsItToItsEnd) {
  for (u64 seed = 1; seed <= 20; ++seed) {
    Simulated at(seed);
    at.open();
    constexpr u32 kLarge = 1'900'000;
    ASSERT_TRUE(at.run(put(*at.shards, key_of(1), kLarge)));
    ASSERT_TRUE(at.run(check(*at.shards, key_of(1), kLarge)));
    std::optional<Result<Buffer>> got;
    runtime::Scope scope(at.node.executor());
    sim::FaultOptions slow;
    slow.disk_delay_min = slow.disk_delay_max = 5s;
    at.node.set_disk_faults(slow);
    scope.spawn(sim::detail::keep_value(at.shards->read(key_of(1), 0, kLarge), got));
    at.world.run_for(1ms);
    at.node.set_disk_faults(std::nullopt);
    ASSERT_TRUE(at.run(at.shards->remove(key_of(1))));
    std::optional<Result<void>> written;  // needs the space of the removed shard
    scope.spawn(sim::detail::keep_value(put(*at.shards, key_of(3), kLarge), written));
    at.world.run_until([&] { return got && written; }, 1min);
    ASSERT_TRUE(got && written && *written) << seed;
    ASSERT_TRUE(got->has_value()) << got->error().to_string();
    EXPECT_TRUE((*got)->text() == text_of(key_of(1), kLarge));
  }
}

// The shards that may exist, and those that must exist, when power is lost.
struct Known {
  std::map<ShardKey, u32> issued;  // lengths
  std::set<ShardKey> acknowledged;
};
struct Moment {
  sim::DiskImage disk;
  Known known;
};
Task<void> put_known(ShardStore& shards, ShardKey key, u32 length, Known& known) {
  known.issued[key] = length;
  const Result<void> done = co_await put(shards, key, length);
  EXPECT_TRUE(done) << done.error().to_string();
  known.acknowledged.insert(key);
}
Task<void> remove_known(ShardStore& shards, ShardKey key, Known& known) {
  known.acknowledged.erase(key);
  EXPECT_TRUE(co_await shards.remove(key));
}

constexpr u64 kSmalls = 62;  // initial number of small shards
constexpr u32 kSmall = 4 * kUnitBytes - 5000;
constexpr u32 kMedium = 40 * kUnitBytes - 5000;

// Writes several shards at once, in many pieces on both pages. Uses freed space again, at once and later, and
// replaces a damaged shard.
Task<void> busy(sim::Node& node, ShardStore& shards, Known& known) {
  std::vector<Task<void>> together;
  for (u64 n = 0; n < kSmalls; n += 2) together.push_back(remove_known(shards, key_of(n), known));
  together.push_back(put_known(shards, key_of(1000), kMedium, known));
  co_await runtime::join_all(node.executor(), std::exchange(together, {}));
  for (const u64 n : {1001, 1002}) together.push_back(put_known(shards, key_of(n), kMedium, known));
  co_await runtime::join_all(node.executor(), std::move(together));
  co_await remove_known(shards, key_of(1000), known);
  co_await put_known(shards, key_of(1003), kMedium, known);
  co_await remove_known(shards, key_of(1001), known);
  co_await node.executor().sleep(3s);  // time to discard the free space on the device
  co_await put_known(shards, key_of(1004), kMedium / 2, known);
  known.acknowledged.erase(key_of(1002));
  const Result<void> anew = co_await put(shards, key_of(1002), kMedium);
  EXPECT_TRUE(anew) << anew.error().to_string();
  known.acknowledged.insert(key_of(1002));
}

std::vector<std::vector<Fate>> ways_to_lose(std::size_t unflushed, sim::RandomStream& random) {
  std::vector<std::vector<Fate>> out;
  for (std::size_t kept = 0; kept <= unflushed && kept < 4; ++kept) {
    out.emplace_back(unflushed, Fate::lost);
    std::fill_n(out.back().begin(), kept, Fate::kept);
    if (kept == unflushed) break;
    out.push_back(out.back());
    out.back()[kept] = Fate::torn;
  }
  out.emplace_back(unflushed, Fate::kept);
  out.emplace_back(unflushed, Fate::torn);
  for (int i = 0; i < 3; ++i) {
    out.emplace_back();
    for (std::size_t at = 0; at < unflushed; ++at)
      out.back().push_back(static_cast<Fate>(random.between(0, 2)));
  }
  return out;
}

// Every existing shard must be complete and stay so when the free space is filled, and no acknowledged shard
// may be missing.
void judge(const sim::DiskImage& disk, const Known& known) {
  Simulated at(3, kLarger);
  at.node.load_disk(disk);
  at.open();
  if (::testing::Test::HasFatalFailure()) return;
  const std::vector<ShardInfo> there = at.shards->list();
  for (const ShardKey& key : known.acknowledged) EXPECT_TRUE(at.shards->contains(key)) << key.segment.value;
  const u64 free = (at.shards->capacity_bytes() - at.shards->used_bytes()) / kUnitBytes;
  if (free != 0)
    EXPECT_TRUE(at.run(put(*at.shards, key_of(5000), static_cast<u32>(free * kUnitBytes - 2 * kShardBlock))));
  for (const ShardInfo& info : there) {
    const auto issued = known.issued.find(info.key);
    ASSERT_TRUE(issued != known.issued.end() && issued->second == info.length);
    const Result<void> good = at.run(check(*at.shards, info.key, info.length));
    EXPECT_TRUE(good) << info.key.segment.value << ": " << good.error().to_string();
  }
}

TEST(Device, PowerIsLostAtEveryWrite) {
  Simulated at(2, kLarger);
  at.open();
  Known known;
  for (u64 n = 0; n < kSmalls; ++n) ASSERT_TRUE(at.run(put(*at.shards, key_of(n), kSmall)));
  for (u64 n = 0; n < kSmalls; ++n) {
    known.issued[key_of(n)] = kSmall;
    known.acknowledged.insert(key_of(n));
  }
  std::vector<Moment> moments;
  at.node.watch_disk([&] { moments.push_back({at.node.disk_image(), known}); });
  std::optional<std::monostate> done;
  runtime::Scope scope(at.node.executor());
  scope.spawn(sim::detail::keep_value(busy(at.node, *at.shards, known), done));
  at.world.run_until([&] { return done.has_value(); }, 1min);
  at.node.watch_disk({});
  ASSERT_TRUE(done.has_value());
  sim::RandomStream random(4, "power loss");
  std::set<u64> seen;
  u64 states = 0;
  for (const Moment& moment : moments)
    for (const std::vector<Fate>& fates : ways_to_lose(moment.disk.unflushed(), random)) {
      const sim::DiskImage after = moment.disk.after_power_loss(fates, random.next());
      if (::testing::Test::HasFailure() ||
          !seen.insert(sim::mix(after.identity()) ^ moment.known.acknowledged.size()).second)
        continue;
      SCOPED_TRACE(fmt::format("moment {} of {}, {} unflushed", &moment - moments.data(), moments.size(),
                               fates.size()));
      judge(after, moment.known);
      ++states;
    }
  EXPECT_GT(states, 100u);
  RecordProperty("states", std::to_string(states));
}

TEST(Device, DamagedEntriesAreMendedByAScrubOrLostAtTheNextStart) {
  Simulated at;
  at.open();
  for (u64 n = 0; n < 20; ++n) ASSERT_TRUE(at.run(put(*at.shards, key_of(n), 5000)));
  const u64 entry = place_of_entry(7);  // units are taken in order
  for (u64 byte = 0; byte < kEntryBytes; ++byte) {
    ASSERT_TRUE(at.node.flip_bit(kAt.path, entry + byte, byte % 8));
    EXPECT_EQ(at.run(at.shards->verify(key_of(7))).error().code, Errc::corrupt) << byte;
    EXPECT_TRUE(at.run(at.shards->verify(key_of(7)))) << byte;
  }
  at.open();
  EXPECT_EQ(at.shards->list().size(), 20u);
  ASSERT_TRUE(at.node.flip_bit(kAt.path, entry + 9, 3));
  at.open();
  EXPECT_EQ(at.shards->list().size(), 19u);
  EXPECT_FALSE(at.shards->contains(key_of(7)));
  for (u64 n = 0; n < 20; ++n) EXPECT_TRUE(at.run(put(*at.shards, key_of(n), 5000)));
}

TEST(Device, OneThatCannotBeReadIsNotTakenForAnEmptyOne) {
  Simulated at(1, 64_MiB);
  at.open();
  for (u64 n = 0; n < 20; ++n) ASSERT_TRUE(at.run(put(*at.shards, key_of(n), 5000)));
  at.shards.reset();
  sim::FaultOptions unreadable;
  unreadable.read_error = 1'000'000;
  at.node.set_disk_faults(unreadable);
  const auto opened = *sim::run(at.world, at.node, kAt.open(at.node, 1_GiB));
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, Errc::io_error);
  at.node.set_disk_faults(std::nullopt);
  at.open();
  EXPECT_EQ(at.shards->list().size(), 20u);
}

TEST(Device, AFailedFlushEndsWritingButNotReading) {
  Simulated at;
  at.open();
  ASSERT_TRUE(at.run(put(*at.shards, key_of(1), 50'000)));
  at.node.fail_flushes(1);
  EXPECT_EQ(at.run(put(*at.shards, key_of(2), 50'000)).error().code, Errc::io_error);
  EXPECT_EQ(at.run(put(*at.shards, key_of(3), 50'000)).error().code, Errc::io_error);
  EXPECT_FALSE(at.shards->contains(key_of(2)));
  EXPECT_TRUE(at.run(check(*at.shards, key_of(1), 50'000)));
  at.open();
  EXPECT_TRUE(at.run(put(*at.shards, key_of(3), 50'000)));
}

TEST(FreeUnitsTest, GiveAnythingThatIsFreeOnceAndJoinWithinAGroup) {
  FreeUnits free;
  free.add({kUnitsPerGroup - 10, 20});
  EXPECT_EQ(free.runs(), (std::vector<detail::Run>{{kUnitsPerGroup - 10, 10}, {kUnitsPerGroup, 10}}));
  const std::vector<detail::Run> all = free.take(20);
  EXPECT_EQ(all.size(), 2u);
  for (const u32 start : {4u, 0u, 2u, 3u, 1u}) free.add({start, 1});
  EXPECT_EQ(free.runs(), (std::vector<detail::Run>{{0, 5}}));
  free.add({10, 3});
  EXPECT_EQ(free.take(3), (std::vector<detail::Run>{{10, 3}})) << "the smallest that holds it";
  EXPECT_EQ(free.count(), 5u);
}

}  // namespace device_test
}  // namespace claudefs::store
