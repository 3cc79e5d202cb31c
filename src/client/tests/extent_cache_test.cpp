// Goal: what is known of a file's extents never has a hole where the file has bytes.
#include "client/detail/read/extent_cache.h"

#include <gtest/gtest.h>

#include <random>

namespace claudefs::client {
namespace {

meta::Extent chunk(u64 offset, u64 length) {
  meta::ChunkRef ref;
  ref.chunk_length = static_cast<u32>(length);
  return {offset, length, ref};
}

TEST(ExtentCache, ExtentsThatServersPutTogetherReplaceAllThatWasKnown) {
  ExtentCache cache;
  cache.reset(7);
  cache.learn(0, 8192, {chunk(0, 4096), chunk(4096, 4096)});
  cache.learn(8192, 65536, {chunk(0, 65536)});
  EXPECT_EQ(cache.in(16384, 20480), std::vector{chunk(0, 65536)});
  EXPECT_EQ(cache.first_unknown(0, 8192), std::optional<u64>(0));  // so a reader asks again
  EXPECT_EQ(cache.version(), 7u);
}

TEST(ExtentCache, TheSameExtentAgainChangesNothing) {
  ExtentCache cache;
  cache.reset(1);
  cache.learn(0, 6000, {chunk(0, 4096), chunk(4096, 4096)});
  cache.learn(6000, 12288, {chunk(4096, 4096), chunk(8192, 4096)});
  EXPECT_EQ(cache.first_unknown(0, 12288), std::nullopt);
  EXPECT_EQ(cache.size(), 3u);
}

TEST(ExtentCache, OwnCommitsGoOverWhatWasKnown) {
  ExtentCache cache;
  std::string file(3000, '?');  // not known
  std::mt19937_64 random(5);
  for (u64 version = 1; version <= 500; ++version) {
    const u64 offset = random() % 2700;
    const std::string bytes(1 + random() % 300, static_cast<char>('a' + version % 26));
    cache.overwrite(version, {{offset, bytes.size(), meta::InlineData{Buffer::copy_of(bytes)}}});
    file.replace(offset, bytes.size(), bytes);
    std::string known(file.size(), '?');
    for (const meta::Extent& extent : cache.in(0, file.size()))
      known.replace(extent.offset, extent.length, std::get<meta::InlineData>(extent.content).bytes.text());
    ASSERT_EQ(known, file) << version;
    ASSERT_EQ(cache.first_unknown(0, file.size()).value_or(std::string::npos), file.find('?'));
  }
}

TEST(ExtentCache, ACommitOfAnotherClientInBetweenLeavesOnlyTheOwnOne) {
  ExtentCache cache;
  cache.overwrite(1, {chunk(0, 4096)});
  cache.overwrite(3, {chunk(4096, 4096)});
  EXPECT_EQ(cache.in(0, 8192), std::vector{chunk(4096, 4096)});
  EXPECT_EQ(cache.first_unknown(0, 8192), std::optional<u64>(0));
  cache.overwrite(2, {chunk(0, 4096)});  // its answer comes late
  EXPECT_EQ(cache.size(), 1u);
}

TEST(ExtentCache, FindsTheFirstExtentFromAByteOn) {
  ExtentCache cache;
  EXPECT_EQ(cache.first_from(0), nullptr);
  cache.learn(0, 20'000, {chunk(4096, 4096), chunk(12'288, 4096)});
  for (const u64 at : {0, 4096, 8191}) EXPECT_EQ(*cache.first_from(at), chunk(4096, 4096)) << at;
  for (const u64 at : {8192, 16'383}) EXPECT_EQ(*cache.first_from(at), chunk(12'288, 4096)) << at;
  EXPECT_EQ(cache.first_from(16'384), nullptr);
}

TEST(ExtentCache, AsksAheadForNothingThatItKnows) {
  using Range = ExtentCache::Range;
  ExtentCache cache;
  EXPECT_EQ(cache.to_ask_for({500, 510}, 100, 50), (Range{500, 600}));
  cache.learn(100, 200, {});
  cache.learn(1000, 2000, {});
  EXPECT_EQ(cache.to_ask_for({500, 510}, 100, 50), (Range{500, 600}));
  EXPECT_EQ(cache.to_ask_for({2000, 2010}, 100, 50), (Range{2000, 2100}));
  EXPECT_EQ(cache.to_ask_for({990, 1000}, 100, 50), (Range{940, 1000}));
  EXPECT_EQ(cache.to_ask_for({990, 995}, 100, 0), (Range{990, 1000}));
  EXPECT_EQ(cache.to_ask_for({210, 220}, 5000, 50), (Range{200, 1000}));
  EXPECT_EQ(cache.to_ask_for({20, 30}, 100, 50), (Range{0, 100}));
  EXPECT_EQ(cache.to_ask_for({20, 30}, 5000, 0), (Range{20, 1000})) << "a short range does not stop it";
  // One question is enough for all that is needed, however many known ranges lie in it.
  EXPECT_EQ(cache.to_ask_for({0, 1500}, 5000, 50), (Range{0, 1500}));
  EXPECT_EQ(cache.to_ask_for({0, 3000}, 100, 50), (Range{0, 3000}));
}

TEST(ExtentCache, TheCommitsOfADatabaseLeaveWhatItHasLearnt) {
  ExtentCache cache;
  for (u64 at = 0; at < 1_GiB; at += 128_KiB) cache.learn(at, at + 128_KiB, {chunk(at, 128_KiB)});
  for (u64 i = 1; i <= 10'000; ++i) {
    cache.overwrite(i, {{i * 100_KiB, 8_KiB, meta::InlineData{Buffer::zeros(8_KiB)}}});
    if (i <= 400) ASSERT_EQ(cache.first_unknown(0, 1_GiB), std::nullopt) << i;
    ASSERT_LT(cache.memory(), 6_MiB);
  }
}

TEST(ExtentCache, QuestionsGrowUntilTheFileChanges) {
  ExtentCache cache;
  int questions = 0;
  for (u64 at = 0; at < 4_GiB; ++questions) {
    const u64 from = std::exchange(at, at + cache.worth_asking_for(4_GiB));
    cache.learn(from, at, {});
  }
  EXPECT_LT(questions, 100);
  EXPECT_EQ(cache.worth_asking_for(100_GiB), 128_KiB);
  cache.reset(1);
  EXPECT_EQ(cache.worth_asking_for(4_GiB), 128_KiB);
}

TEST(ExtentCache, RandomReadsLearnAFileOf100GiBOnce) {
  constexpr u64 kSize = 100_GiB, kExtent = 128_KiB;
  constexpr u64 kLimit = 128_MiB;  // a mount's default with 16 GiB of memory
  ExtentCache cache;
  std::mt19937_64 random(1);
  u64 questions = 0;
  const auto read = [&](u64 offset) {  // as Reader does
    if (!cache.first_unknown(offset, offset + 4_KiB)) return;
    ++questions;
    cache.make_room(kLimit);
    const auto asked =
        cache.to_ask_for({offset, offset + 4_KiB}, cache.worth_asking_for(kSize, kLimit), 4_MiB);
    std::vector<meta::Extent> extents;
    for (u64 at = asked.offset / kExtent * kExtent; at < std::min(asked.end, kSize); at += kExtent)
      extents.push_back({at, kExtent, meta::ChunkRef()});
    cache.learn(asked.offset, asked.end, std::move(extents));
  };
  for (int i = 0; i < 100'000; ++i) read(random() % (kSize / 4_KiB) * 4_KiB);
  while (const std::optional<u64> rest = cache.first_unknown(0, kSize)) {
    ASSERT_LT(questions, 5'000u);
    read(*rest);
  }
  EXPECT_LT(questions, 5'000u);
  cache.make_room(kLimit);
  EXPECT_EQ(cache.size(), kSize / kExtent);
}

TEST(ExtentCache, ContentInExtentsCountsTowardsTheLimit) {
  ExtentCache cache;
  for (u64 at = 0; at < 40_MiB; at += 4_KiB) {
    cache.make_room();
    cache.learn(at, at + 4_KiB, {{at, 4_KiB, meta::InlineData{Buffer::zeros(4_KiB)}}});
    ASSERT_LE(cache.memory(), ExtentCache::kMemoryMost + 5_KiB);
  }
  EXPECT_EQ(cache.worth_asking_for(40_MiB), 128_KiB) << "more would be dropped before it is used";
}

TEST(ExtentCache, AFullCacheForgetsOnlyARange) {
  constexpr u64 kLimit = 1_MiB, kExtent = 128_KiB, kSize = 2_GiB;
  ExtentCache cache;
  for (u64 at = 0; at < kSize; at += kExtent) {
    cache.make_room(kLimit);
    cache.learn(at, at + kExtent, {chunk(at, kExtent)});
    ASSERT_LE(cache.memory(), kLimit + 1_KiB);
    ASSERT_FALSE(cache.first_unknown(at - std::min(at, 512_MiB), at + kExtent)) << at;
  }
  for (u64 at = 0; at < kSize; at += kExtent)
    ASSERT_EQ(cache.in(at, at + 1).empty(), cache.first_unknown(at, at + 1).has_value()) << at;
}

TEST(ExtentCache, WhatIsOnlyWrittenTakesLittleMemory) {
  ExtentCache cache;
  for (u64 i = 0; i < 10'000; ++i)
    cache.overwrite(i + 1, {{i * 4096, 4096, meta::InlineData{Buffer::zeros(4096)}}});
  EXPECT_LT(cache.memory(), 1_MiB);
}

}  // namespace
}  // namespace claudefs::client
