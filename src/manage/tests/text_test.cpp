// Goal: sizes that make no sense are refused, with a hint at what was probably meant.
#include "manage/reports/text.h"

#include <gtest/gtest.h>

namespace claudefs::manage {
namespace {

TEST(Text, ReadsSizes) {
  EXPECT_EQ(parse_size("10GiB").value(), 10_GiB);
  EXPECT_EQ(parse_size("1.5k").value(), 1536u);
  for (const char* bad : {"", "nan", "inf", "-1", "12parsecs", "1GiBx"}) EXPECT_FALSE(parse_size(bad)) << bad;
}

TEST(Text, RefusesRoomThatNobodyMeans) {
  EXPECT_EQ(parse_capacity("--size", "0", 256_MiB).value(), 0u);
  EXPECT_EQ(parse_capacity("--size", "256MiB", 256_MiB).value(), 256_MiB);
  const Result<u64> bare = parse_capacity("--size", "800", 256_MiB);
  ASSERT_FALSE(bare);
  for (const char* word : {"--size 800", "800GiB", "256.00 MiB"})
    EXPECT_NE(bare.error().text.find(word), std::string::npos) << bare.error().text;
  const Result<u64> small = parse_capacity("--size", "1MiB", 256_MiB);
  ASSERT_FALSE(small);
  EXPECT_EQ(small.error().text.find("mean"), std::string::npos) << small.error().text;
}

}  // namespace
}  // namespace claudefs::manage
