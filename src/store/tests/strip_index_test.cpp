// Goal: the index behaves as a map does, while its blocks split and vanish.
#include "store/detail/strip_index.h"

#include <random>

#include <gtest/gtest.h>

namespace claudefs::store::detail {
namespace {

TEST(StripIndex, AgreesWithAMap) {
  std::mt19937_64 random(1);
  StripIndex index;
  std::map<ShardKey, u32> model;
  for (u32 step = 0; step < 30'000; ++step) {
    const ShardKey key{SegmentId{random() % 4 << 62 | random() % 64}, static_cast<u8>(random() % 2),
                       static_cast<u32>(random() % 2)};
    const auto known = model.find(key);
    ASSERT_EQ(index.find(key), known == model.end() ? std::nullopt : std::optional(known->second));
    if (model.erase(key) != 0) index.erase(key);
    if (step / 10'000 != 1) index.insert({key, model[key] = step});
    if (step % 100 != 0) continue;
    ASSERT_EQ(index.list({}, SIZE_MAX).size(), model.size());
    auto expected = model.upper_bound(key);
    const std::vector<ShardInfo> page = index.list(key, 300);
    ASSERT_EQ(std::ssize(page), std::min<std::ptrdiff_t>(300, std::distance(expected, model.end())));
    for (const ShardInfo& strip : page) ASSERT_EQ(strip.key, (expected++)->first);
  }
}

}  // namespace
}  // namespace claudefs::store::detail
