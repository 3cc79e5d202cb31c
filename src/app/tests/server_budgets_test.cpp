// Goal: a large server uses its hardware by default, a small one stays small, and the operator's choice wins.
#include "app/server/server_budgets.h"

#include <gtest/gtest.h>

#include "app/mount/kernel_readahead.h"
#include "bootstrap/mount_budgets.h"

namespace claudefs::app {
namespace {

TEST(ServerBudgets, FollowTheHardware) {
  const store::RocksOptions large = rocks_budget({512_GiB, 64, 15'000_GiB}, 0);
  EXPECT_EQ(large.cache_bytes, 32_GiB);
  EXPECT_EQ(large.write_buffer_bytes, 256_MiB);
  EXPECT_EQ(large.background_jobs, 16);
  EXPECT_EQ(rocks_budget({4_GiB, 64, 15'000_GiB}, 0).cache_bytes, 256_MiB);
  const store::RocksOptions small = rocks_budget({512_GiB, 2, 1_GiB}, 0);
  EXPECT_EQ(small.cache_bytes, 64_MiB);
  EXPECT_EQ(small.write_buffer_bytes, 16_MiB);
  EXPECT_EQ(small.background_jobs, 2);
}

TEST(ServerBudgets, HoldTheFiltersAndTablesOfATerabyte) {
  const store::RocksOptions rocks = rocks_budget({512_GiB, 64, 2'000_GiB, 524'288}, 0);
  EXPECT_GT(rocks.cache_bytes, 24_GiB) << "twice the filters";
  EXPECT_GT(static_cast<u64>(rocks.open_tables) * rocks.write_buffer_bytes, 1'500_GiB);
  EXPECT_EQ(rocks_budget({512_GiB, 64, 2'000_GiB, 4096}, 0).open_tables, 1024) << "connections need the rest";
}

TEST(ServerBudgets, AnExplicitCacheAlsoBoundsTheWriteBuffers) {
  const store::RocksOptions rocks = rocks_budget({512_GiB, 64, 15'000_GiB}, 1_MiB);
  EXPECT_EQ(rocks.cache_bytes, 1_MiB);
  EXPECT_EQ(rocks.write_buffer_bytes, 16_MiB);
}

TEST(MountBudgets, FollowTheHardware) {
  const bootstrap::MountBudget large = bootstrap::mount_budget({512_GiB, 32}),
                               usual = bootstrap::mount_budget({16_GiB, 2});
  EXPECT_EQ(large.cache_bytes, 1_GiB);
  EXPECT_EQ(large.dirty_bytes, 512_MiB);
  EXPECT_EQ(usual.cache_bytes, 64_MiB);
  EXPECT_EQ(usual.dirty_bytes, 64_MiB);
  EXPECT_EQ(usual.map_bytes, 128_MiB) << "which the tests of a file of 100 GiB assume";
  EXPECT_EQ(bootstrap::mount_budget({4_GiB, 64}).cache_bytes, 128_MiB);
  EXPECT_EQ(bootstrap::mount_budget({512_MiB, 64}).dirty_bytes, 32_MiB);
}

TEST(MountBudgets, LeaveMostOfASmallCgroupFree) {
  for (const u64 memory : {128_MiB, 256_MiB, 512_MiB, 1_GiB, 2_GiB}) {
    const bootstrap::MountBudget budget = bootstrap::mount_budget({memory, 64});
    // The other caches of locations take up to three times `map_bytes`.
    EXPECT_LE(budget.cache_bytes + budget.dirty_bytes + 4 * budget.map_bytes + budget.names_bytes,
              memory / 3);
  }
  EXPECT_EQ(bootstrap::mount_budget({2_GiB, 2}).names_bytes, 96_MiB);
}

TEST(MountBudgets, KernelReadaheadFollowsTheReads) {
  EXPECT_EQ(readahead_for(1000, 20), kStreamReadahead);
  EXPECT_EQ(readahead_for(800, 100), kScatteredReadahead);
  EXPECT_EQ(readahead_for(0, 16), kScatteredReadahead);
  EXPECT_EQ(readahead_for(10, 3), std::nullopt);
}

}  // namespace
}  // namespace claudefs::app
