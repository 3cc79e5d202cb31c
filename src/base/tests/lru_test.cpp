// Goal: an Lru keeps what a plain list in the order of use would keep.
#include "base/lru.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <vector>

namespace claudefs {
namespace {

TEST(Lru, KeepsWhatWasUsedLastWithinItsLimit) {
  constexpr u64 kKeys = 12, kLimit = 20;
  struct Kept {
    u64 key, value, cost;
  };
  std::mt19937_64 random(3);
  Lru<u64, u64> lru(kLimit);
  std::vector<Kept> model;  // the newest first
  for (u64 step = 0; step < 5000; ++step) {
    const u64 key = random() % kKeys, action = random() % 4, cost = random() % 24;
    const auto known = std::ranges::find(model, key, &Kept::key);
    if (action == 0) {
      ASSERT_EQ(lru.find(key) != nullptr, known != model.end());
      if (known != model.end()) std::rotate(model.begin(), known, known + 1);
      continue;
    }
    if (known != model.end()) model.erase(known);
    if (action == 1) lru.erase(key);
    if (action > 1) lru.put(key, step, cost);
    if (action > 1 && cost <= kLimit) model.insert(model.begin(), {key, step, cost});
    u64 sum = 0;
    for (const Kept& kept : model) sum += kept.cost;
    for (; sum > kLimit; model.pop_back()) sum -= model.back().cost;

    ASSERT_EQ(lru.cost(), sum);
    for (u64 each = 0; each < kKeys; ++each) {
      const auto kept = std::ranges::find(model, each, &Kept::key);
      ASSERT_EQ(lru.peek(each) != nullptr, kept != model.end());
      if (kept != model.end()) ASSERT_EQ(*lru.peek(each), kept->value);
    }
  }
}

}  // namespace
}  // namespace claudefs
