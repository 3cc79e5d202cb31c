// Goal: a successor finds exactly the records of the last commit, and notices any damage. Method: random
// calls, a copy of the memory after each, and a model.
#include "client/record_store.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <cstring>
#include <map>

#include "sim/random_stream.h"

namespace claudefs::client {
namespace {

// The body and the data of each record, in their order.
using RecordTexts = std::vector<std::vector<std::string>>;

RecordMemory record_memory_of(std::size_t size) {
  const std::shared_ptr<void> owner(std::calloc(size, 1), std::free);
  return {{static_cast<std::byte*>(owner.get()), size}, owner};
}

RecordTexts texts_in(const RecordStore& store) {
  RecordTexts out;
  for (const RecordStore::Found& found : store.found(RecordKind::write)) {
    out.push_back({std::string(found.body.text())});
    for (const Buffer& item : found.data) out.back().emplace_back(item.text());
  }
  return out;
}

class RecordStoreTest : public ::testing::Test {
 protected:
  using Order = std::pair<bool, u64>;  // those that are only published come last
  struct Kept {
    Record record;
    std::vector<std::string> texts;
  };

  void begin(std::size_t size) {
    memory = record_memory_of(size);
    store.emplace(memory);
  }
  // Mostly of a few sizes, because each size takes a slab.
  std::string any_text(bool may_be_long) {
    constexpr std::array<u64, 5> kSizes{0, 10, 200, 40'000, 1'200'000};
    const u64 size = kSizes[random.between(0, may_be_long && random.chance(100'000) ? 4 : 2)];
    std::string out(size, static_cast<char>('a' + random.between(0, 25)));
    if (size != 0) out.replace(0, 8, std::to_string(10'000'000 + ++serial));
    return out;
  }
  void add(bool is_published, bool may_be_long) {
    std::vector<std::string> texts{any_text(may_be_long)};
    std::vector<Buffer> data;
    while (random.coin()) {
      const std::string& text = texts.emplace_back(any_text(may_be_long));
      data.push_back(random.coin() ? store->allocate(text.size()) : Buffer::allocate(text.size()));
      copy_bytes(as_bytes(text), data.back().data());
    }
    const ByteSpan body = as_bytes(texts.front());
    Record record = is_published ? store->prepare(RecordKind::write, body, data)
                                 : store->put(RecordKind::write, body, data);
    const Order order{is_published, ++serial};
    if (is_published) store->publish(record);
    if (is_published) visible[order] = texts;
    kept[order] = {std::move(record), std::move(texts)};
  }
  void append_published() {
    const auto first = kept.lower_bound({true, 0});
    if (first == kept.end()) return;
    store->append(first->second.record);
    const Order order{false, ++serial};
    visible[order] = std::move(visible.extract(first->first).mapped());
    kept[order] = std::move(kept.extract(first).mapped());
  }
  void commit() {
    store->commit();
    visible.clear();
    for (const auto& [order, each] : kept) visible[order] = each.texts;
  }
  void change(bool may_be_long) {
    const u64 choice = random.between(0, 9);
    if (choice < 4) return add(choice == 0, may_be_long);
    if (choice < 5) return append_published();
    if (choice < 7 || kept.empty()) return commit();
    kept.erase(std::next(kept.begin(), static_cast<i64>(random.between(0, kept.size() - 1))));
  }
  RecordTexts expected() const {
    RecordTexts out;
    for (const auto& [order, texts] : visible) out.push_back(texts);
    return out;
  }
  // Leaves out the rest of each slab after a run of empty pages that is longer than any gap.
  const RecordMemory& copy() {
    constexpr std::size_t kPage = 4096, kFirstSlab = 64 << 10, kSlab = (1 << 20) + (64 << 10);
    static constexpr std::array<std::byte, kPage> kZeros{};
    if (copied.bytes.empty()) copied = record_memory_of(memory.bytes.size());
    std::memcpy(copied.bytes.data(), memory.bytes.data(), kFirstSlab);
    for (std::size_t slab = kFirstSlab; slab + kSlab <= memory.bytes.size(); slab += kSlab)
      for (std::size_t at = slab, empty = 0; at < slab + kSlab && empty < 5; at += kPage) {
        std::memcpy(&copied.bytes[at], &memory.bytes[at], kPage);
        empty = std::memcmp(&memory.bytes[at], kZeros.data(), kPage) == 0 ? empty + 1 : 0;
      }
    return copied;
  }

  sim::RandomStream random{1, "records"};
  RecordMemory memory, copied;
  std::optional<RecordStore> store;
  std::map<Order, Kept> kept;
  std::map<Order, std::vector<std::string>> visible;
  u64 serial = 0;
};

TEST_F(RecordStoreTest, ASuccessorFindsTheLastCommitAndWhatWasPublished) {
  begin(64_MiB);
  for (int step = 1; step <= 600; ++step) {
    change(step % 200 > 170);
    const RecordStore successor(copy());
    ASSERT_FALSE(successor.is_damaged()) << step;
    ASSERT_TRUE(texts_in(successor) == expected()) << step;
    if (step % 50 != 0) continue;
    // The end of the objects commits nothing, so their memory can go on too.
    kept.clear();
    store.emplace(memory);
    ASSERT_TRUE(texts_in(*store) == expected()) << step;
    auto next = visible.begin();
    for (RecordStore::Found& found : store->take(RecordKind::write)) {
      kept[next->first] = {std::move(found.record), next->second};
      ++next;
    }
  }
}

TEST_F(RecordStoreTest, DamageIsNoticedOrHarmless) {
  begin(16_MiB);
  for (int step = 0; step < 40; ++step) change(false);
  std::vector<std::size_t> used;
  for (std::size_t at = 0; at < memory.bytes.size(); at += 8)
    if (*reinterpret_cast<const u64*>(&memory.bytes[at]) != 0) used.push_back(at);
  u64 noticed = 0;
  const auto check = [&](std::size_t at, std::size_t zeros) {
    const MutableByteSpan bytes = copy().bytes;
    if (zeros == 0) bytes[at + random.between(0, 7)] ^= static_cast<std::byte>(1 << random.between(0, 7));
    std::memset(&bytes[at], 0, zeros);
    const RecordStore successor(copied);
    noticed += successor.is_damaged() ? 1 : 0;
    EXPECT_TRUE(successor.is_damaged() || texts_in(successor) == expected()) << zeros << " at " << at;
  };
  for (const std::size_t at : used)
    for (const std::size_t zeros : {0u, 8u}) check(at, zeros);
  for (const std::size_t at : {0u, 4096u, 65'536u}) check(at, 4096);
  EXPECT_GT(noticed, used.size() / 2);
}

TEST_F(RecordStoreTest, AFullMemoryCountsAsDamage) {
  begin(RecordStore::kMinMemory);
  const Buffer data = Buffer::zeros(600'000);
  std::vector<Record> records;
  while (records.emplace_back(store->put(RecordKind::write, ByteSpan(), {&data, 1})))
    ASSERT_LT(records.size(), 10u);
  EXPECT_EQ(store->allocate(data.size()).size(), data.size());
  store->commit();
  EXPECT_TRUE(RecordStore(copy()).is_damaged());
  records.clear();
  store->commit();
  EXPECT_TRUE(store->put(RecordKind::write, ByteSpan(), {&data, 1}));
}

}  // namespace
}  // namespace claudefs::client
