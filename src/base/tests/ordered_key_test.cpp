// Goal: keys have the order of their texts, or a merged scan would lose rows.
#include "base/ordered_key.h"

#include <gtest/gtest.h>

#include <random>
#include <vector>

namespace claudefs {
namespace ordered_key_test {

TEST(OrderedKey, KeysHaveTheOrderOfTheirTexts) {
  constexpr std::string_view kBytes("\0\1\x7f\x80\xff", 5);
  std::mt19937_64 random(3);
  std::vector<std::string> keys;
  for (int i = 0; i < 1000; ++i) {
    // Long common beginnings, so that all parts of a key decide now and then.
    std::string key(random() % 20, '\0');
    for (auto more = random() % 5; more > 0; --more) key += kBytes[random() % kBytes.size()];
    keys.push_back(std::move(key));
  }
  for (std::size_t i = 1; i < keys.size(); ++i) {
    const std::string &a = keys[i - 1], &b = keys[i];
    EXPECT_EQ(OrderedKey<std::string>(a) < OrderedKey<std::string_view>(b), a < b);
    EXPECT_EQ(OrderedKey<std::string_view>(b) < OrderedKey<std::string>(a), b < a);
  }
}

}  // namespace ordered_key_test
}  // namespace claudefs
