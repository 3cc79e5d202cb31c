// Goal: a large server uses its hardware by default, a small one stays small, and the operator's choice wins.
#include "app/server/server_budgets.h"

#include <gtest/gtest.h>

namespace claudefs::app {
namespace {

TEST(ServerBudgets, FollowTheHardware) {
  const store::RocksOptions large = rocks_budget({512_GiB, 64, 15'000_GiB}, 0);
  EXPECT_EQ(large.cache_bytes, 16_GiB);
  EXPECT_EQ(large.write_buffer_bytes, 256_MiB);
  EXPECT_EQ(large.background_jobs, 16);
  EXPECT_EQ(rocks_budget({4_GiB, 64, 15'000_GiB}, 0).cache_bytes, 256_MiB);
  const store::RocksOptions small = rocks_budget({512_GiB, 2, 1_GiB}, 0);
  EXPECT_EQ(small.cache_bytes, 64_MiB);
  EXPECT_EQ(small.write_buffer_bytes, 16_MiB);
  EXPECT_EQ(small.background_jobs, 2);
}

TEST(ServerBudgets, AnExplicitCacheAlsoBoundsTheWriteBuffers) {
  const store::RocksOptions rocks = rocks_budget({512_GiB, 64, 15'000_GiB}, 1_MiB);
  EXPECT_EQ(rocks.cache_bytes, 1_MiB);
  EXPECT_EQ(rocks.write_buffer_bytes, 16_MiB);
}

}  // namespace
}  // namespace claudefs::app
