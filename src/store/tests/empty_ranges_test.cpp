// Goal: scans that jump over empty ranges show the same rows, and pass each removed row only a few times.
// Method: the ranges stand over a map that keeps its removed rows, as the store does before a compaction.
#include "store/detail/empty_ranges.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <random>
#include <vector>

#include "store/detail/recent_rows.h"
#include "store/memory_kv.h"

namespace claudefs::store::detail {
namespace empty_ranges_test {

using Keys = std::vector<std::string>;

std::string key_of(u64 n) { return fmt::format("k{:06}", n); }

Keys scan(KvIterator& it, std::string_view first, std::string_view end, std::size_t most = SIZE_MAX) {
  Keys keys;
  for (it.seek(first, end); it.valid(); it.next()) {
    keys.emplace_back(it.key());
    if (keys.size() == most) break;
  }
  return keys;
}

class EmptyRangesTest : public ::testing::Test {
 protected:
  void put(u64 first, u64 end) {
    KvBatch batch;
    for (u64 n = first; n < end; ++n) batch.put(key_of(n), "");
    write(batch);
  }
  void remove(u64 first, u64 end) {
    KvBatch batch;
    for (u64 n = first; n < end; ++n) batch.remove(key_of(n));
    write(batch);
  }
  void write(const KvBatch& batch) {
    ranges.note(batch);
    rows.detach();
    rows.apply(batch);
  }
  std::unique_ptr<KvIterator> plain(u64& passed) { return merge(rows.watch(), nothing.iterate(), passed); }
  std::unique_ptr<KvIterator> jumping() { return ranges.skip_in(plain(ranges.removed_passed())); }

  static constexpr u64 kRows = 2000;
  MemoryKv nothing;
  RecentRows rows;
  EmptyRanges ranges;
};

TEST_F(EmptyRangesTest, RowsAreRemovedFromTheEnd) {
  put(0, kRows);
  for (u64 n = kRows; n-- > 0;) {
    ASSERT_EQ(scan(*jumping(), key_of(n), "l"), Keys{key_of(n)});
    remove(n, n + 1);
  }
  EXPECT_LT(ranges.removed_passed(), 2 * kRows);
}

TEST_F(EmptyRangesTest, RowsAreRemovedFromTheBeginning) {
  put(0, kRows);
  for (u64 n = 0; n < kRows; ++n) {
    ASSERT_EQ(scan(*jumping(), "k", "l", 1), Keys{key_of(n)});
    remove(n, n + 1);
  }
  EXPECT_LT(ranges.removed_passed(), 2 * kRows);
}

TEST_F(EmptyRangesTest, AQueueIsFilledAndEmptiedInTurns) {
  for (u64 n = 0; n < kRows; ++n) {
    put(n, n + 1);
    ASSERT_EQ(scan(*jumping(), "k", "l"), Keys{key_of(n)});
    remove(n, n + 1);
    ASSERT_EQ(scan(*jumping(), "k", "l"), Keys{});
  }
  EXPECT_LT(ranges.removed_passed(), 2 * kRows);
  EXPECT_EQ(ranges.size(), 1u);
}

TEST_F(EmptyRangesTest, TheRangeInUseOutlivesManyOthers) {
  constexpr u64 kApart = 2 * EmptyRanges::kRemovedLeast;
  const u64 count = 2 * EmptyRanges::kRangesMost;
  put(0, count * kApart);
  for (u64 n = 0; n < count; ++n) {
    remove(n * kApart + 1, (n + 1) * kApart);
    ASSERT_EQ(scan(*jumping(), key_of(n * kApart), key_of((n + 1) * kApart)).size(), 1u);
    ASSERT_EQ(scan(*jumping(), "k", key_of(kApart)).size(), 1u);
  }
  EXPECT_EQ(ranges.size(), EmptyRanges::kRangesMost);
  EXPECT_EQ(ranges.removed_passed(), count * (kApart - 1));
}

TEST_F(EmptyRangesTest, ScansShowTheSameRowsWhateverIsWritten) {
  std::mt19937_64 random(5);
  constexpr u64 kKeys = 300;
  u64 passed_plainly = 0;
  std::vector<std::pair<std::unique_ptr<KvIterator>, std::unique_ptr<KvIterator>>> views;
  for (int i = 0; i < 1500; ++i) {
    const u64 first = random() % kKeys;
    if (random() % 2 == 0)
      put(first, first + 1 + random() % 8);
    else
      remove(first, first + random() % 60);
    views.emplace_back(jumping(), plain(passed_plainly));
    if (views.size() > 3) views.erase(views.begin());
    for (int again = 0; again < 3; ++again) {
      const auto& [view, same] = views[random() % views.size()];
      const std::string from = key_of(random() % kKeys);
      const std::string end = random() % 3 == 0 ? "" : key_of(random() % kKeys);
      const std::size_t most = 1 + random() % 40;
      ASSERT_EQ(scan(*view, from, end, most), scan(*same, from, end, most)) << i;
    }
  }
  EXPECT_LT(ranges.removed_passed(), passed_plainly);
}

}  // namespace empty_ranges_test
}  // namespace claudefs::store::detail
