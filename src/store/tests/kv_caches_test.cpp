// Goal: the caches never change an answer, keep the order of batches, and save the work that they exist for.
// Method: they wrap a store that keeps tombstones, counts its work and fails on demand.
#include "store/kv_caches.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <random>

#include "sim/run.h"
#include "store/memory_kv.h"

namespace claudefs::store {
namespace kv_caches_test {

using Rows = std::vector<std::pair<std::string, std::string>>;

Rows scan(KvIterator& it, std::string_view first = {}, std::string_view end = {},
          std::size_t max = SIZE_MAX) {
  Rows rows;
  for (it.seek(first, end); it.valid(); it.next()) {
    rows.emplace_back(it.key(), it.value());
    if (rows.size() == max) break;
  }
  return rows;
}

class TombstoneKv final : public KvWrapper {
 public:
  TombstoneKv() : KvWrapper(std::make_unique<MemoryKv>()) {}
  Result<std::optional<std::string>> get(std::string_view key) const override {
    ++gets;
    if (key == unreadable) return fail(Errc::io_error);
    std::optional<std::string> row = below().get(key).value();
    if (row == kTombstone) row.reset();
    return row;
  }
  Result<void> write(const KvBatch& batch) override {
    if (full) return fail(Errc::no_space);
    ++writes;
    KvBatch marked;
    for (const KvBatch::Op& op : batch.ops()) {
      if (op.kind == KvBatch::Op::Kind::remove_range)
        marked.remove_range(op.key, op.value);
      else
        marked.put(op.key, op.kind == KvBatch::Op::Kind::put ? op.value : kTombstone);
    }
    return below().write(marked);
  }
  std::unique_ptr<KvIterator> iterate() const override {
    ++iterators;
    return std::make_unique<Iterator>(*this);
  }

  mutable u64 gets = 0, writes = 0, iterators = 0, tombstones = 0;
  bool full = false;
  std::optional<std::string> unreadable;

 private:
  static constexpr const char* kTombstone = "removed";
  struct Iterator final : KvIterator {
    explicit Iterator(const TombstoneKv& owner) : kv(owner), it(owner.below().iterate()) {}
    void seek(std::string_view first, std::string_view end) override {
      it->seek(first, end);
      settle();
    }
    void next() override {
      it->next();
      settle();
    }
    void settle() {
      for (; it->valid() && it->value() == kTombstone; it->next()) ++kv.tombstones;
      failed = it->valid() && it->key() == kv.unreadable;
    }
    bool valid() const override { return !failed && it->valid(); }
    std::string_view key() const override { return it->key(); }
    std::string_view value() const override { return it->value(); }
    Result<void> status() const override { return failed ? fail(Errc::io_error) : Result<void>(); }
    u64 tombstones_skipped() const override { return kv.tombstones - before; }
    const TombstoneKv& kv;
    std::unique_ptr<KvIterator> it;
    u64 before = kv.tombstones;
    bool failed = false;
  };
};

class KvCaches : public ::testing::Test {
 protected:
  KvCaches() { open(std::nullopt, {}); }
  void open(std::optional<RowCacheOptions> rows, GapCacheOptions gaps) {
    auto bottom = std::make_unique<TombstoneKv>();
    store = bottom.get();
    kv = with_gap_cache(std::move(bottom), gaps);
    if (rows) kv = with_row_cache(std::move(kv), *rows);
  }
  static std::string key_of(u64 n) { return fmt::format("key{:06}", n); }
  void put(u64 first, u64 end) const {
    KvBatch batch;
    for (u64 n = first; n < end; ++n) batch.put(key_of(n), "");
    ASSERT_TRUE(kv->write(batch));
  }
  void remove(u64 first, u64 end) const {
    KvBatch batch;
    for (u64 n = first; n < end; ++n) batch.remove(key_of(n));
    ASSERT_TRUE(kv->write(batch));
  }
  static Rows only(u64 n) { return {{key_of(n), ""}}; }
  Result<void> flush() const {
    sim::World world(1);
    return *sim::run(world, world.add_node("n1"), kv->flush());
  }

  static constexpr u64 kRows = 2000;
  TombstoneKv* store = nullptr;
  std::unique_ptr<Kv> kv;
};

class KvCachesAtRandom : public KvCaches {
 protected:
  void start(u64 seed, bool like_names) {
    random.seed(seed);
    key_suffix = like_names ? "1234567" : "";
  }
  // Keys that are prefixes and direct successors of each other, or with a suffix, families of the key filter.
  std::string some_key() {
    std::string key = "longkey";
    for (u64 n = random() % 4; n > 0; --n) key.push_back("\0\1a\xff"[random() % 4]);
    return key + key_suffix;
  }
  void write_some() {
    KvBatch batch;
    for (u64 n = random() % 5; n > 0; --n) {
      const std::string key = some_key();
      const u64 kind = random() % 100;
      if (kind == 0)
        batch.remove_range(key, some_key());
      else if (kind < put_percent)
        batch.put(key, std::string(random() % 30, 'v'));
      else
        batch.remove(key);
    }
    if (kv->write(batch))
      ASSERT_TRUE(model.write(batch));
    else
      ASSERT_TRUE(store->full);
    history.push_back(scan(*model.iterate()));
    const Rows stored = scan(*store->iterate());
    while (!history.empty() && history.front() != stored) history.pop_front();
    ASSERT_FALSE(history.empty()) << "the store has no prefix of the batches";
  }
  void move_a_view() {
    if (views.empty() || random() % 2 == 0) views.emplace_back(kv->iterate(), model.iterate());
    const auto& [view, expected] = views[random() % views.size()];
    if (random() % 4 == 0) return;  // so that some are first used after a write
    if (!expected->valid() || random() % 2 == 0) {
      const std::string first = random() % 9 == 0 ? "" : some_key();
      const std::string end = random() % 4 == 0 ? "" : some_key();
      view->seek(first, end);
      expected->seek(first, end);
    }
    for (u64 n = random() % 12; n > 0 && expected->valid(); --n, view->next(), expected->next()) {
      ASSERT_TRUE(view->valid());
      ASSERT_EQ(view->key(), expected->key());
      ASSERT_EQ(view->value(), expected->value());
    }
    ASSERT_EQ(view->valid(), expected->valid());
  }
  void read_past_an_error() {
    store->unreadable = some_key();
    for (const std::string& key : {*store->unreadable, some_key(), some_key()})
      if (const auto row = kv->get(key)) ASSERT_EQ(*row, model.get(key).value());
    const std::string first = some_key();
    const auto view = kv->iterate();
    const Rows rows = scan(*view, first, "m");
    Rows expected = scan(*model.iterate(), first, "m");
    if (!view->status()) expected.resize(rows.size());
    ASSERT_EQ(rows, expected);
    store->unreadable.reset();
  }
  void step() {
    const u64 what = random() % 100;
    if (what < 25) return write_some();
    if (what < 60) return move_a_view();
    if (what < 63) return read_past_an_error();
    if (what < 65) store->full = random() % 4 == 0;
    if (what == 65 && flush()) ASSERT_EQ(scan(*store->iterate()), history.back());
    if (what > 90) views.clear();
    const std::string key = some_key();
    ASSERT_EQ(kv->get(key).value(), model.get(key).value());
  }

  std::mt19937_64 random;
  u64 put_percent = 0;
  std::string key_suffix;
  MemoryKv model;
  std::deque<Rows> history;
  std::vector<std::pair<std::unique_ptr<KvIterator>, std::unique_ptr<KvIterator>>> views;
};

TEST_F(KvCachesAtRandom, AnswerLikeAPlainMap) {
  for (u64 seed = 1; seed <= 150; ++seed) {
    start(seed, seed > 100);
    views.clear();
    model = {};
    history = {Rows()};
    put_percent = 5 + random() % 70;
    const RowCacheOptions rows{random() % 8000, random() % 600};
    open(seed % 3 == 0 ? std::nullopt : std::optional(rows), {1 + random() % 30, random() % 4});
    for (int i = 0; i < 1000; ++i) ASSERT_NO_FATAL_FAILURE(step()) << "seed " << seed << ", step " << i;
  }
}

TEST_F(KvCaches, RowsAreRemovedFromTheEnd) {
  put(0, kRows);
  for (u64 n = kRows; n-- > 0;) {
    ASSERT_EQ(scan(*kv->iterate(), key_of(n), "l"), only(n));
    remove(n, n + 1);
  }
  EXPECT_LT(store->tombstones, 2 * kRows);
}

TEST_F(KvCaches, RowsAreRemovedFromTheBeginning) {
  open(RowCacheOptions(), {});
  put(0, kRows);
  for (u64 n = 0; n < kRows; ++n) {
    ASSERT_EQ(scan(*kv->iterate(), "k", "l", 1), only(n));
    remove(n, n + 1);
  }
  EXPECT_LT(store->tombstones, 2 * kRows);
  EXPECT_GT(store->writes, kRows / 100) << "removals pile up among the dirty rows";
}

TEST_F(KvCaches, AQueueIsFilledAndEmptiedInTurns) {
  for (u64 n = 0; n < kRows; ++n) {
    put(n, n + 1);
    ASSERT_EQ(scan(*kv->iterate(), "k", "l"), only(n));
    remove(n, n + 1);
    ASSERT_EQ(scan(*kv->iterate(), "k", "l"), Rows());
  }
  EXPECT_LT(store->tombstones, 2 * kRows);
}

TEST_F(KvCaches, TheGapInUseOutlivesManyOthers) {
  constexpr u64 kApart = 32, kGaps = 64;
  open(std::nullopt, {.max_gaps = kGaps / 4});
  put(0, kGaps * kApart);
  for (u64 n = 0; n < kGaps; ++n) {
    remove(n * kApart + 1, (n + 1) * kApart);
    ASSERT_EQ(scan(*kv->iterate(), key_of(n * kApart), key_of((n + 1) * kApart)), only(n * kApart));
    ASSERT_EQ(scan(*kv->iterate(), "k", key_of(kApart)), only(0));
  }
  EXPECT_EQ(store->tombstones, kGaps * (kApart - 1));
  scan(*kv->iterate(), key_of(kApart), key_of(2 * kApart));
  EXPECT_EQ(store->tombstones, (kGaps + 1) * (kApart - 1)) << "the second gap was not evicted";
}

TEST_F(KvCaches, AnEmptyTableIsReadOnce) {
  for (u64 n = 0; n < 10; ++n) {
    ASSERT_EQ(scan(*kv->iterate(), "a", "b"), Rows());
    ASSERT_FALSE(kv->get("a1").value());
    put(n, n + 1);
  }
  EXPECT_EQ(store->iterators + store->gets, 1u);
}

class KvCachesWithNames : public KvCaches {
 protected:
  static std::string name_of(u64 n) { return fmt::format("dir{:08x}", static_cast<u32>(n * 0x9e3779b1)); }
  void put_names(u64 first, u64 end) const {
    KvBatch batch;
    for (u64 n = first; n < end; ++n) batch.put(name_of(n), "");
    ASSERT_TRUE(kv->write(batch));
  }
  void create_names(u64 first, u64 end) const {
    for (u64 n = first; n < end; ++n) {
      ASSERT_FALSE(kv->get(name_of(n)).value());
      put_names(n, n + 1);
    }
  }
  void expect_names(u64 end) const {
    for (u64 n = 0; n < end; ++n) ASSERT_TRUE(kv->get(name_of(n)).value()) << n;
  }
};

TEST_F(KvCachesWithNames, ASmallDirectoryFillsWithoutLookups) {
  put_names(0, 20);
  create_names(20, kRows);
  EXPECT_LT(store->gets + store->iterators, 16u);
  expect_names(kRows);
}

TEST_F(KvCachesWithNames, ALargerDirectoryIsScannedOnceItsLookupsHaveCostAsMuch) {
  put_names(0, 200);
  create_names(200, kRows);
  EXPECT_EQ(store->iterators, 2u);
  EXPECT_EQ(store->gets, 64u);
  expect_names(kRows);
}

TEST_F(KvCachesWithNames, AHugeDirectoryIsProbedThreeTimes) {
  put_names(0, 5000);
  create_names(5000, 10'000);
  EXPECT_EQ(store->iterators, 3u);
  expect_names(10'000);
}

TEST_F(KvCachesWithNames, AFullFilterStartsOver) {
  open(std::nullopt, {.max_gaps = 16});
  create_names(0, kRows);
  EXPECT_GT(store->gets, kRows / 2);
  expect_names(kRows);
}

TEST_F(KvCachesWithNames, AFailedScanProvesNothing) {
  put_names(0, 20);
  store->unreadable = name_of(7);
  create_names(20, 40);
  store->unreadable.reset();
  expect_names(40);
}

TEST_F(KvCaches, AHotRowIsWrittenOnceAndColdRowsAreEvicted) {
  open(RowCacheOptions{.max_bytes = 4096}, {});
  for (u64 n = 0; n < kRows; ++n) put(0, 1);
  put(1, 100);
  ASSERT_TRUE(flush());
  EXPECT_EQ(store->writes, 1u);
  for (const u64 n : {99, 0, 0}) EXPECT_TRUE(kv->get(key_of(n)).value());
  EXPECT_EQ(store->gets, 1u);
}

}  // namespace kv_caches_test
}  // namespace claudefs::store
