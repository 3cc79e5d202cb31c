// Goal: the index behaves as a map does, and no strip is lost or invented however stale the index is.
#include "store/detail/strip_index.h"

#include <random>
#include <ranges>

#include "base/tests/noise.h"
#include "sim/run.h"
#include "store/detail/device_map.h"
#include "store/detail/strip_rows.h"
#include "store/memory_kv.h"
#include "store/tests/shards_at.h"
#include "wire/codec.h"

namespace claudefs::store::detail {
namespace strip_index_test {
using namespace std::chrono_literals;
using runtime::Task;

TEST(StripIndex, AgreesWithAMap) {
  std::mt19937_64 random(1);
  MemoryKv kv;
  StripIndex index(kv, kDevice);
  std::map<ShardKey, u32> model;
  for (u32 step = 0; step < 30'000; ++step) {
    const ShardKey key{SegmentId{random() % 4 << 62 | random() % 64}, static_cast<u8>(random() % 2),
                       static_cast<u32>(random() % 2)};
    const auto known = model.find(key);
    ASSERT_EQ(index.find(key).transform([](const Strip& strip) { return strip.info.length; }),
              known == model.end() ? std::nullopt : std::optional(known->second));
    if (model.erase(key) != 0) index.erase(key);
    if (step / 10'000 != 1) index.put({{key, model[key] = step}});
    if (step % 100 != 0) continue;
    ASSERT_EQ(index.list({}, SIZE_MAX).size(), model.size());
    auto expected = model.upper_bound(key);
    const std::vector<ShardInfo> page = index.list(key, 300);
    ASSERT_EQ(std::ssize(page), std::min<std::ptrdiff_t>(300, std::distance(expected, model.end())));
    for (const ShardInfo& strip : page) ASSERT_EQ(strip.key, (expected++)->first);
  }
}

TEST(StripIndex, OfAReplacedDiskIsDropped) {
  MemoryKv kv;
  const DeviceId first{}, last{std::byte{0xff}};
  for (const DeviceId& device : {first, kDevice, last}) StripIndex(kv, device).put({{ShardKey(), 1}});
  ASSERT_TRUE(drop_other_strip_indexes(kv, {kDevice}));
  for (const DeviceId& device : {first, kDevice, last})
    EXPECT_EQ(StripIndex(kv, device).find(ShardKey()).has_value(), device == kDevice);
}

std::map<std::string, std::string> all_rows(const Kv& kv) {
  std::map<std::string, std::string> rows;
  const std::unique_ptr<KvIterator> row = kv.iterate();
  for (row->seek("", "\xff\xff\xff"); row->valid(); row->next()) rows.emplace(row->key(), row->value());
  return rows;
}

// The index of an older release has no sums, or has sums that its writes have outdated.
TEST(StripSums, DependOnlyOnTheStripsThatAreThere) {
  std::mt19937_64 random(1);
  sim::World world(1);
  sim::Node& node = world.add_node("n");
  MemoryKv kv;
  std::map<ShardKey, Strip> model;
  const auto change = [&](StripIndex& index, int count) {
    for (; count != 0; --count) {
      const u32 n = random() % 6000;
      const Strip strip{{{SegmentId{u64{n} * 100}}, kUnitBytes - kShardBlock}, 7, {{n * 64, 1}}};
      if (model.erase(strip.info.key) != 0)
        index.erase(strip.info.key);
      else
        index.put(model[strip.info.key] = strip);
    }
  };
  const auto expect_rows_of_a_new_index = [&] {
    MemoryKv expected;
    StripIndex index(expected, kDevice);
    for (const Strip& strip : model | std::views::values) index.put(strip);
    EXPECT_TRUE(all_rows(kv) == all_rows(expected));
  };
  StripIndex first(kv, kDevice);
  change(first, 10'000);
  expect_rows_of_a_new_index();

  KvBatch older;
  StripIndex::Totals totals = first.totals();
  totals.is_summarized = false;
  older.put(index_prefix(kDevice) + kTotals, wire::encode_text(totals));
  older.put(index_prefix(kDevice) + kRangeSums + ordered(u64{0}), wire::encode_text(StripSum{1, 2}));
  older.remove_range(std::string(kStripDisks), end_of_prefix(kStripDisks));
  ASSERT_TRUE(kv.write(older));
  StripIndex index(kv, kDevice);
  EXPECT_FALSE(index.sums_match(0, ~u32{0}, index.pieces(0, ~u32{0})));
  int steps = 0;
  for (; !index.totals().is_summarized; ++steps) {
    change(index, 300);
    (void)sim::run(world, node, index.summarize_next(node));
  }
  EXPECT_GT(steps, 2);
  expect_rows_of_a_new_index();
  std::vector<Piece> pieces = index.pieces(0, ~u32{0});
  EXPECT_TRUE(index.sums_match(0, ~u32{0}, pieces));
  ++pieces.back().sequence;
  EXPECT_FALSE(index.sums_match(0, ~u32{0}, pieces));
}

TEST(StripIndex, NamesTheOneDiskThatHasAStrip) {
  sim::World world(1);
  sim::Node& node = world.add_node("n");
  MemoryKv kv;
  SharedDisks disks;
  std::vector<DeviceId> devices;
  for (u8 disk = 0; disk < 24; ++disk) {
    StripIndex index(kv, devices.emplace_back(DeviceId{std::byte{disk}}));
    for (u64 n = disk; n < 2400; n += 24) index.put({{{SegmentId{n}}, 1}});
    disks.push_back(index.shared());
  }
  for (u64 n = 0; n < 2400; ++n)
    ASSERT_EQ(disks_to_ask(kv, disks, {SegmentId{n}}).value(), std::vector(1, n % 24));
  EXPECT_TRUE(disks_to_ask(kv, disks, {SegmentId{2400}}).value().empty());

  devices.resize(1);
  ASSERT_TRUE(drop_other_strip_indexes(kv, devices));
  ASSERT_TRUE(sim::run(world, node, forget_other_disks(node, kv, devices)).value());
  EXPECT_EQ(
      std::ranges::count_if(all_rows(kv), [](const auto& row) { return row.first.starts_with(kStripDisks); }),
      100);
}

// Entries overlap, repeat keys, lack pieces and span groups. Each unit must end up either free or in one
// strip.
TEST(StripIndex, AccountsForEveryUnitWhateverTheTablesSay) {
  constexpr u32 kGroup = 32, kUnits = 4 * kGroup;
  std::mt19937 random(1);
  const auto below = [&](u32 end) { return static_cast<u32>(random() % end); };
  MemoryKv kv;
  StripIndex index(kv, kDevice);
  std::map<u32, Piece> table;
  for (int start = 0; start < 2000; ++start) {
    std::erase_if(table, [&](const auto&) { return below(8) == 0; });
    for (u32 added = below(6); added != 0; --added) {
      const u32 pieces = 1 + below(3);
      Strip strip{{{SegmentId{below(24)}}, pieces * 2 * kUnitBytes - kShardBlock}, below(1u << 30)};
      for (u32 i = 0; i < pieces; ++i) strip.runs.push_back({below(4) * kGroup + below(kGroup - 1), 2});
      for (const Piece& piece : strip.pieces()) table[piece.start] = piece;
    }
    DeviceMap map(index, kDevice);
    FreeUnits units;  // aborts if a unit is added twice
    for (u32 group = 0; group < kUnits; group += kGroup) {
      std::vector<Piece> entries;
      for (const auto& [unit, piece] : table)
        if (unit - group < kGroup) entries.push_back(piece);
      for (const auto& run : map.check_group({group, kGroup}, entries, group + kGroup == kUnits))
        units.add(run);
    }
    const Buffer page = map.page(0);
    for (const auto& [unit, piece] : table)
      ASSERT_EQ(parse_entry(page.span().subspan(unit * kEntryBytes, kEntryBytes), unit, kDevice), piece);
    Pages dirty;
    for (const auto& run : map.resolve(dirty)) units.add(run);
    ASSERT_EQ(index.totals().bytes, (kUnits - units.count()) * kUnitBytes);
    for (const Piece& piece : index.pieces(0, kUnits)) {
      ASSERT_EQ(table.at(piece.start), piece);
      units.add({piece.start, piece.count});
    }
    ASSERT_EQ(units.count(), kUnits);
  }
}

TEST(StripIndex, FreeRunsBeyondTheLimitStayUsable) {
  FreeUnits free(4);
  std::set<u32> model;
  std::mt19937 random(1);
  for (int step = 0; step < 3000; ++step) {
    const auto unit = static_cast<u32>(kUnitsPerGroup - 100 + random() % 200);
    if (model.insert(unit).second) {
      free.add({unit, 1});
      ASSERT_LE(free.runs().size(), 4u);
    }
    if (step % 100 == 99)
      for (const auto& run : free.take(static_cast<u32>(model.size() / (1 + random() % 3))))
        for (u32 i = 0; i < run.count; ++i) ASSERT_EQ(model.erase(run.start + i), 1u);
    ASSERT_EQ(free.count(), model.size());
  }
}

struct IndexedDisk {
  IndexedDisk(u64 seed, Form form) : world(seed), at(ShardsAt::of("disk", form)) {
    if (at.raw) node.add_device(at.path, 5_GiB);
  }
  static ShardKey key_of(u64 n) { return {SegmentId{n % 4 + n / 4 * 256}}; }
  static Buffer content_of(u64 n) { return Buffer::adopt(noise_text(1 + n * 300, n)); }

  template <class T>
  T run(Task<T> task) {
    return *sim::run(world, node, std::move(task));
  }
  void open(Kv* index) { store = run(at.open(node, 5_GiB, index)).value(); }
  void crash() {
    node.crash();
    store.reset();
    node.restart();
    kv.crash(node.random());
  }
  Task<Result<void>> write(u64 n) { return store->write(key_of(n), std::vector(1, content_of(n))); }
  // Each worker has keys of its own.
  Task<void> work(u64 first) {
    for (;; co_await node.executor().sleep(100us)) {
      const u64 n = first + node.random().between(0, 11), verb = node.random().between(0, 2);
      const bool checking = store->is_checking_index();
      Result<void> done;
      if (verb == 0) {
        done = co_await write(n);
        if (done) acknowledged.insert(n);
        written_early += done && checking;
      } else if (verb == 1 && !checking) {
        acknowledged.erase(n);
        done = co_await store->remove(key_of(n));
      } else if (acknowledged.contains(n)) {
        const Result<Buffer> got = co_await store->read(key_of(n), 0, static_cast<u32>(content_of(n).size()));
        EXPECT_TRUE(!got || *got == content_of(n));
        if (!got) done = fail(got.error());
      }
      EXPECT_TRUE(done || (checking && done.error().code == Errc::overloaded)) << done.error().to_string();
    }
  }
  void check_all() {
    ASSERT_TRUE(world.run_until([&] { return store->index_status().has_value(); }, 1h));
    u64 used = 0;
    const std::vector<std::string> files = node.file_names();
    for (const ShardInfo& strip : store->list()) {
      // Beside arenas, a write during the check makes a strip file.
      const bool is_file = std::ranges::any_of(
          files, [&](const std::string& name) { return name.ends_with(shard_file_name(strip)); });
      used += is_file ? shard_file_bytes(strip.length) : at.bytes_of(strip.length);
      EXPECT_TRUE(run(store->verify(strip.key)));
    }
    EXPECT_EQ(store->used_bytes(), used);
    for (const u64 n : acknowledged) EXPECT_TRUE(store->contains(key_of(n))) << n;
  }

  sim::World world;
  sim::Node& node = world.add_node("a");
  ShardsAt at;
  MemoryKv kv;
  std::unique_ptr<ShardStore> store;
  std::set<u64> acknowledged;
  u64 written_early = 0;
};

using StripIndexOnDisk = ::testing::TestWithParam<Form>;
INSTANTIATE_TEST_SUITE_P(All, StripIndexOnDisk, kForms, name_of_form);

TEST_P(StripIndexOnDisk, LosesNothingWhenUsedDuringTheCheck) {
  u64 written_early = 0;
  for (u64 seed = 1; seed <= 20 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    IndexedDisk disk(seed, GetParam());
    sim::FaultOptions uneven;
    uneven.disk_delay_min = 0ms;
    uneven.disk_delay_max = 2ms;
    disk.node.set_disk_faults(uneven);
    for (int life = 0; life < 8; ++life) {
      disk.open(life == 4 ? nullptr : &disk.kv);  // once as a release without the index
      runtime::Scope scope(disk.node.executor());
      for (u64 worker = 0; worker < 8; ++worker) scope.spawn(disk.work(worker * 12));
      disk.world.run_for(disk.node.random().between(1, 80) * 1ms);
      disk.crash();
    }
    disk.open(&disk.kv);
    disk.check_all();
    written_early += disk.written_early;
  }
  EXPECT_GT(written_early, 50u);
}

TEST_P(StripIndexOnDisk, ServesBeforeTheDiskIsReadAndPromisesNothingFromAStaleRow) {
  IndexedDisk disk(1, GetParam());
  disk.open(&disk.kv);
  for (const u64 n : {0, 3}) ASSERT_TRUE(disk.run(disk.write(n)));
  disk.open(nullptr);
  ASSERT_TRUE(disk.run(disk.write(7)));
  ASSERT_TRUE(disk.run(disk.store->remove(disk.key_of(3))));
  disk.world.run_for(5s);

  sim::FaultOptions slow;
  slow.disk_delay_min = slow.disk_delay_max = 5s;
  disk.node.set_disk_faults(slow);
  disk.open(&disk.kv);
  disk.node.set_disk_faults(std::nullopt);
  EXPECT_EQ(disk.run(disk.store->read(disk.key_of(0), 0, 1)).value(), disk.content_of(0));
  EXPECT_EQ(disk.run(disk.store->read(disk.key_of(7), 0, 1)).error().code, Errc::overloaded);
  EXPECT_FALSE(disk.run(disk.write(3)));
  EXPECT_TRUE(disk.store->is_checking_index());
  ASSERT_TRUE(disk.run(disk.write(4)));
  disk.acknowledged = {0, 4, 7};
  disk.check_all();
  EXPECT_FALSE(disk.store->contains(disk.key_of(3)));
}

TEST(StripIndex, AWriteRestoresAFileThatWasDeletedWhileOpen) {
  IndexedDisk disk(1, Form::files);
  disk.open(&disk.kv);
  const ShardKey key = disk.key_of(0);
  ASSERT_TRUE(disk.run(disk.write(0)));
  ASSERT_TRUE(disk.run(disk.store->read(key, 0, 1)));
  ASSERT_TRUE(disk.run(disk.node.disk().remove(disk.at.path + "/shards/" + shard_directory_name(key.segment) +
                                               "/" + shard_file_name({key, 1}))));
  EXPECT_FALSE(disk.run(disk.store->probe(key)));
  ASSERT_TRUE(disk.run(disk.write(0)));
  EXPECT_TRUE(disk.run(disk.store->verify(key)));
}

}  // namespace strip_index_test
}  // namespace claudefs::store::detail
