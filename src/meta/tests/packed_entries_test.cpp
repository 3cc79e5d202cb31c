// Goal: packed entries behave as an ordered map does, and their memory is counted.
// Method: seeded changes go to both.
#include "meta/packed_entries.h"

#include <random>

#include <gtest/gtest.h>

namespace claudefs::meta {
namespace {

TEST(PackedEntries, behave_as_a_map) {
  for (u64 seed = 1; seed <= 10; ++seed) {
    std::mt19937_64 random(seed);
    PackedEntries packed;
    std::map<InodeId, std::map<u64, std::string>> model;
    for (u64 round = 0; round < 10'000; ++round) {
      const InodeId directory{random() % 3};
      const u64 cookie = random() % 300;
      std::map<u64, std::string>& entries = model[directory];
      const auto expected = entries.lower_bound(cookie);
      const auto found = packed.first_from(directory, cookie);
      ASSERT_EQ(found.has_value(), expected != entries.end());
      if (found) ASSERT_TRUE(found->cookie == expected->first && found->value == expected->second);
      const auto before = entries.extract(cookie);
      std::optional<std::string> value;
      // Directories grow and shrink in turns, so that pages are split and become empty.
      if (random() % 10 < (round / 2500 % 2 == 0 ? 9u : 1u))
        value = entries[cookie] = std::string(random() % (30 * seed), static_cast<char>(round));
      ASSERT_EQ(packed.set(directory, cookie, value), before ? std::optional(before.mapped()) : std::nullopt);
      const auto again = packed.first_from(directory, cookie);  // it may reuse the search of set()
      ASSERT_EQ(again && again->cookie == cookie ? std::optional(again->value) : std::nullopt, value);
    }
    for (const auto& [directory, entries] : model) {
      EXPECT_EQ(packed.first_from(directory, 0).has_value(), !entries.empty());
      packed.forget(directory);
    }
    EXPECT_EQ(packed.bytes(), 0u);
  }
}

TEST(PackedEntries, take_little_more_than_their_bytes) {
  PackedEntries packed;
  for (u64 cookie = 0; cookie < 10'000; ++cookie) packed.set(InodeId{1}, cookie, std::string(30, 'x'));
  EXPECT_GT(packed.bytes(), 38 * 10'000u);
  EXPECT_LT(packed.bytes(), 55 * 10'000u);
}

}  // namespace
}  // namespace claudefs::meta
