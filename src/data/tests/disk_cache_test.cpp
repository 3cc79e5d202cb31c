// Goal: the disk cache gives the chunk that was asked for, or nothing, whatever befell its disk; it keeps to
// its size; and it never holds up a reader. Method: chunks that follow from their numbers, on a simulated
// disk that is slow, hangs, fails, loses power and is damaged.
#include "data/disk_cache.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <random>
#include <set>

#include "base/mutant.h"
#include "base/tests/noise.h"
#include "codec/chunk_frame.h"
#include "codec/chunk_name.h"
#include "data/detail/disk_cache/entry_index.h"
#include "sim/run.h"

namespace claudefs::data {
namespace disk_cache_test {

using namespace std::chrono_literals;

struct Sample {
  codec::ChunkHash hash;
  Buffer plain, stored;
};
const codec::DomainKey kKey{};

Sample sample(u64 number) {
  Sample out;
  out.plain = noise(4096 + std::mt19937_64(number)() % 60'000, number);
  out.hash = codec::hash_chunk(kKey, out.plain);
  out.stored = *codec::seal_chunk({}, kKey, out.hash, out.plain);
  return out;
}

struct Rig {
  sim::World world;
  sim::Node& node;
  DiskCache::Options options{"cache", 8_MiB, 1_MiB};
  std::unique_ptr<DiskCache> cache;
  std::unique_ptr<runtime::Scope> scope;  // of readers

  explicit Rig(u64 seed = 1) : world(seed), node(world.add_node("host")) { start(); }
  void start() {
    scope = std::make_unique<runtime::Scope>(node.executor());
    cache = DiskCache::create(node, options);
    sim::run(world, node, cache->start());
  }
  void stop() {
    sim::run(world, node, cache->stop());
    scope.reset();
    cache.reset();
  }
  void crash() {
    node.crash();
    scope.reset();
    cache.reset();
    node.restart();
  }
  void restart() {
    stop();
    start();
  }
  void put(u64 number, runtime::Duration pause = 1ms) {
    const Sample it = sample(number);
    cache->put(it.hash, it.stored);
    world.run_for(pause);
  }
  // Forgets what cannot be opened, as readers do.
  bool has(u64 number) {
    const Sample it = sample(number);
    const std::optional<Buffer> stored = *sim::run(world, node, cache->get(it.hash));
    return stored && check(*cache, it, *stored);
  }
  static bool check(DiskCache& cache, const Sample& it, const Buffer& stored) {
    const Result<Buffer> plain = codec::open_chunk(kKey, it.hash, stored);
    if (!plain) cache.forget(it.hash);
    EXPECT_TRUE(!plain || *plain == it.plain);
    return plain.has_value();
  }
  u64 count(u64 from, u64 to) {
    u64 found = 0;
    for (u64 i = from; i < to; ++i) found += has(i);
    return found;
  }
};

TEST(DiskCache, HasWhatItGotAlsoAfterARestart) {
  Rig rig;
  for (u64 i = 0; i < 50; ++i) rig.put(i);
  EXPECT_EQ(rig.count(0, 60), 50u) << "also what is not written yet";
  EXPECT_EQ(rig.cache->stats().misses, 10u);
  for (int round = 0; round < 3; ++round) {
    rig.restart();
    EXPECT_EQ(rig.cache->stats().chunks, 50u + static_cast<u64>(round));
    EXPECT_EQ(rig.count(0, 50), 50u);
    rig.put(100 + static_cast<u64>(round));  // goes where the last one ended
  }
  rig.world.run_for(2s);
  rig.crash();  // what was written and never flushed may be lost, but the cache goes on
  rig.start();
  rig.put(200);
  EXPECT_TRUE(rig.has(200));
}

TEST(DiskCache, GivesParts) {
  Rig rig;
  const Sample it = sample(1);
  const u32 size = static_cast<u32>(it.stored.size());
  rig.put(1);
  for (int round = 0; round < 2; ++round) {
    const auto part = [&](u32 offset, u32 length) {
      return *sim::run(rig.world, rig.node, rig.cache->get_part(it.hash, offset, length));
    };
    EXPECT_EQ(part(1000, 3000), it.stored.slice(1000, 3000));
    EXPECT_EQ(part(size - 1, 1), it.stored.slice(size - 1, 1));
    EXPECT_EQ(part(size - 1, 2), std::nullopt);
    EXPECT_EQ(part(~u32{0}, 2), std::nullopt);
    rig.restart();
  }
}

TEST(DiskCache, KeepsToItsSizeAndKeepsWhatIsRead) {
  Rig rig;
  const u64 bytes = rig.node.disk_used();
  EXPECT_EQ(bytes, 8_MiB);
  for (u64 i = 0; i < 1500; ++i) {
    rig.put(i);
    if (i % 20 == 0 && i >= 20) EXPECT_TRUE(rig.has(5)) << i;
  }
  EXPECT_EQ(rig.node.disk_used(), bytes);
  const DiskCacheStats stats = rig.cache->stats();
  EXPECT_EQ(stats.chunks + stats.evicted + stats.dropped, 1500u);
  EXPECT_EQ(stats.forgotten, 0u);
  EXPECT_LE(stats.dropped, 15u);
  const u64 recent = rig.count(1350, 1500);
  EXPECT_GE(recent, 70u);
  EXPECT_GT(recent, 2 * rig.count(1050, 1200));
}

TEST(DiskCache, ADataSetMayBeALittleLarger) {
  Rig rig;
  u64 found = 0;
  for (int round = 0; round < 10; ++round)
    for (u64 i = 0; i < 250; ++i) {  // 8.5 MB, of which 6 slots have 6.3
      if (rig.has(i))
        ++found;
      else
        rig.put(i);
    }
  EXPECT_GE(found, 600u);
}

TEST(DiskCache, SmallChunksMakeLongTables) {
  Rig rig;
  rig.stop();
  rig.options.bytes = 64_MiB;
  rig.options.slot_bytes = 16_MiB;
  rig.start();
  for (u64 i = 0; i < 4000; ++i) {
    codec::ChunkHash hash;
    std::memcpy(hash.bytes.data(), &i, sizeof i);
    rig.cache->put(hash, Buffer::zeros(100));
    if (i % 100 == 0) rig.world.run_for(10ms);
  }
  rig.restart();
  EXPECT_EQ(rig.cache->stats().chunks, 4000u);
}

TEST(DiskCache, ADiskThatHangsHoldsUpNobodyForLong) {
  Rig rig;
  for (u64 i = 0; i < 20; ++i) rig.put(i);
  rig.world.run_for(2s);
  rig.node.set_disk_faults(sim::FaultOptions{.hung_io = 1'000'000});
  const runtime::Instant before = rig.world.now();
  for (u64 i = 0; i < 20; ++i) rig.has(i);
  EXPECT_LT(rig.world.now() - before, 5s);
  for (u64 i = 100; i < 1500; ++i) rig.put(i);  // takes what fits in its memory
  EXPECT_GT(rig.cache->stats().dropped, 1000u);
  rig.node.set_disk_faults(std::nullopt);
  rig.world.run_for(2min);
  EXPECT_EQ(rig.count(0, 20), 20u);
  EXPECT_EQ(rig.cache->stats().forgotten, 0u);
}

TEST(DiskCache, ADiskThatFailsSwitchesItOff) {
  for (const bool reads : {true, false}) {
    Rig rig;
    for (u64 i = 0; i < 20; ++i) rig.put(i);
    rig.world.run_for(2s);
    rig.node.set_disk_faults(reads ? sim::FaultOptions{.read_error = 1'000'000}
                                   : sim::FaultOptions{.write_error = 1'000'000});
    EXPECT_EQ(rig.has(1), !reads);
    rig.put(30);
    rig.world.run_for(2s);
    rig.node.set_disk_faults(std::nullopt);
    EXPECT_EQ(rig.count(0, 40), 0u);
    EXPECT_EQ(rig.cache->stats().total_bytes, 0u);
    rig.restart();
    EXPECT_EQ(rig.count(0, 20), 20u);
  }
}

TEST(DiskCache, AFullDiskKeepsItOff) {
  Rig rig;
  rig.put(1);
  rig.stop();
  rig.node.fill_disk(3_MiB);
  rig.options.bytes = 12_MiB;
  rig.start();
  EXPECT_EQ(rig.cache->stats().total_bytes, 0u);
  rig.put(2);
  EXPECT_FALSE(rig.has(1) || rig.has(2));
  EXPECT_EQ(rig.node.disk_used(), 8_MiB);
  rig.node.fill_disk(std::nullopt);
  for (const u64 bytes : {12_MiB, 5_MiB, 9_MiB}) {
    rig.options.bytes = bytes;
    rig.restart();
    EXPECT_EQ(rig.node.disk_used(), bytes);
    EXPECT_TRUE(rig.has(1)) << "in the first slot, whatever the size";
  }
}

runtime::Task<void> read_and_check(DiskCache* cache, Sample it, u64* wrong) {
  const std::optional<Buffer> stored = co_await cache->get(it.hash);
  if (stored && !Rig::check(*cache, it, *stored)) ++*wrong;
}

// Readers, writers and eviction at once on a disk that is often slow. Returns how often something wrong was
// read though nothing was damaged.
u64 wrong_reads(u64 seed) {
  Rig rig(seed);
  rig.node.set_disk_faults(sim::FaultOptions{.slow_io = 50'000});
  sim::RandomStream random = rig.world.stream("test");
  u64 wrong = 0;
  for (u64 i = 0; i < 2000; ++i) {
    rig.put(i, 100us);
    const u64 back = random.between(0, 170);
    if (i > back) rig.scope->spawn(read_and_check(rig.cache.get(), sample(i - back), &wrong));
  }
  rig.world.run_for(10s);
  return wrong;
}

TEST(DiskCache, WhoIsOvertakenByEvictionFindsNothing) {
  for (u64 seed = 1; seed <= 3; ++seed) EXPECT_EQ(wrong_reads(seed), 0u) << seed;
}
#ifdef CLAUDEFS_MUTANTS
TEST(DiskCache, mutants_are_noticed) {
  ASSERT_TRUE(Mutant::select("data_disk_cache_gives_what_follows"));
  EXPECT_GT(wrong_reads(1), 0u);
  Mutant::select("");
}
#endif

TEST(DiskCache, GivesTheRightChunkOrNothing) {
  for (u64 seed = 1; seed <= 5 && !testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Rig rig(seed);
    sim::RandomStream random = rig.world.stream("test");
    u64 newest = 0, found = 0;
    bool damaged = false;  // something else than the cache has changed its file
    for (int step = 0; step < 1500; ++step) {
      const u64 dice = random.between(0, 999);
      if (dice < 500) {
        rig.put(newest++);
      } else if (dice < 970) {
        found += rig.has(random.between(newest > 200 ? newest - 200 : 0, newest));
      } else if (dice < 980) {
        rig.world.run_for(2s);
      } else if (dice < 988) {
        if (!damaged) EXPECT_EQ(rig.cache->stats().forgotten, 0u);
        rig.restart();
      } else if (dice < 992) {
        rig.crash();
        damaged = true;
        rig.start();
      } else if (dice < 998) {
        rig.node.flip_random_bits(random, 20);
        damaged = true;
      } else {  // a table of contents may now tell of another slot's chunks
        rig.stop();
        const u64 from = random.between(0, 7), to = random.between(0, 7);
        rig.node.damage_file("cache", to << 20, *rig.node.file_content("cache", from << 20, 1_MiB));
        damaged = true;
        rig.start();
      }
      ASSERT_EQ(rig.node.disk_used(), 8_MiB);
    }
    EXPECT_GT(found, 300u);
  }
}

// CLAUDEFS_WRITE_GOLDEN=1 writes the file if it is missing.
TEST(DiskCache, ATableOfContentsStaysReadable) {
  SlotTable table{3, 0x123456789, {{0x0123456789abcdef, 0, 70'000}, {~u64{0}, 70'000, 1'048'624}}};
  const Buffer now = encode_slot_table(table);
  const std::filesystem::path path = std::filesystem::path(CLAUDEFS_GOLDEN_DIR) / "disk_cache_table_v1.bin";
  if (std::getenv("CLAUDEFS_WRITE_GOLDEN") != nullptr && !std::filesystem::exists(path))
    std::ofstream(path, std::ios::binary) << now.text();
  std::ifstream in(path, std::ios::binary);
  const std::string kept{std::istreambuf_iterator<char>(in), {}};
  EXPECT_EQ(now.text(), kept);
  EXPECT_EQ(*parse_slot_table({}, as_bytes(kept)), table);
  for (std::size_t bit = 0; bit < 8 * 54; ++bit) {
    std::string damaged = kept;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ 1 << bit % 8);
    EXPECT_FALSE(parse_slot_table({}, as_bytes(damaged))) << bit;
  }
  table.entries.push_back({1, 66'846'720 - 10, 11});
  EXPECT_FALSE(parse_slot_table({}, encode_slot_table(table))) << "beyond the chunks";
  table.entries.assign(SlotShape{}.entries_max(), {~u64{0}, 66'000'000, 800'000});
  EXPECT_LE(encode_slot_table(table).size(), SlotShape{}.table_bytes());
}

TEST(DiskCache, ItsIndexAgreesWithAMap) {
  constexpr u32 kSlots = 20;
  std::mt19937_64 random(1);
  EntryIndex index(kSlots);
  std::map<u64, std::pair<u32, u32>> model;                                // name: slot, length
  const auto name = [&] { return random() % 8 << 58 | random() % 3000; };  // long runs of neighbours
  for (int step = 0; step < 200'000; ++step) {
    const u64 one = name();
    const auto place = index.find(one);
    const auto known = model.find(one);
    ASSERT_EQ(place.has_value(), known != model.end());
    if (place) ASSERT_EQ(std::pair(place->slot, u32{index.at(*place).length}), known->second);
    const u32 slot = random() % kSlots;
    if (random() % 2000 == 0 || index.slot(slot).size() == 12'000) {
      const u64 gone = std::erase_if(model, [&](const auto& entry) { return entry.second.first == slot; });
      ASSERT_EQ(index.clear(slot), gone);
    } else if (place) {
      index.forget(*place);
      model.erase(one);
    } else {
      const u32 length = static_cast<u32>(random() % 1000 + 1);
      index.add(slot, {one, 0, length});
      model[one] = {slot, length};
    }
    ASSERT_EQ(index.size(), model.size());
  }
}

// Equal start cells would make each lookup as long as its table.
TEST(DiskCache, ItsIndexSpreadsTheNamesOfOneHome) {
  constexpr std::size_t kCells = 4096;
  for (const u16 shards : {16, 256, 1000}) {
    std::set<std::size_t> cells;
    for (u64 n = 0; n < kCells; ++n) {
      const codec::ChunkHash hash = codec::hash_chunk({}, as_bytes(std::to_string(n)));
      cells.insert(EntryIndex::start_cell(codec::homed_name(hash, 3, shards).prefix(), kCells));
    }
    EXPECT_GT(cells.size(), kCells / 2) << shards;
  }
}

}  // namespace disk_cache_test
}  // namespace claudefs::data
