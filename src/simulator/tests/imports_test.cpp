// Goal: clients that start at once and import the same packages send few requests, to many shards. Method: a
// few simulated clients; `claudefs-sim imports` runs a thousand.
#include <gtest/gtest.h>

#include "base/log.h"
#include "simulator/import_run.h"

namespace claudefs::simulator {
namespace imports_test {

TEST(Imports, overload_no_shard) {
  log::set_sink([](log::Level, std::string_view) {});
  constexpr u32 kClients = 4, kPackages = 24;
  const Result<ImportReport> report =
      measure_imports({.clients = kClients, .shards = 32, .packages = kPackages});
  ASSERT_TRUE(report) << report.error().to_string();
  SCOPED_TRACE(::testing::PrintToString(report->by_operation) + ::testing::PrintToString(report->requests));
  EXPECT_LE(report->shard_0_at_start, 6 * kClients);
  EXPECT_LE(report->shards_at_start, 8 * kClients) << "statfs asks each shard";
  EXPECT_LE(report->all(), report->calls / 4);
  EXPECT_LE(report->busiest(), report->all() / 4);
  EXPECT_GE(report->shards_used(), 8u);
}

}  // namespace imports_test
}  // namespace claudefs::simulator
