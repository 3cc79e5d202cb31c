// Goal: keys with numbers in front have exactly the order of their texts.
#include "base/ordered_key.h"

#include <gtest/gtest.h>

#include <random>

namespace claudefs {
namespace {

TEST(OrderedKey, has_the_order_of_its_text) {
  std::mt19937_64 random(1);
  const auto change = [&random](std::string text) {
    text.resize(random() % 20);
    if (!text.empty() && random() % 2 == 0) text[random() % text.size()] = "\0\1\x7f\xff"[random() % 4];
    return text;
  };
  std::string one;
  for (int i = 0; i < 100'000; ++i) {
    const std::string other = change(one);
    ASSERT_EQ(KeptKey(one) < SearchedKey(other), one < other) << i;
    ASSERT_EQ(SearchedKey(other) < KeptKey(one), other < one) << i;
    one = other;
  }
}

}  // namespace
}  // namespace claudefs
