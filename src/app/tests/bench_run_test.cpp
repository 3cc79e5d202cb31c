// Goal: both columns of `claudefs bench` work on the whole size. A smaller file might fit into a cache.
// Method: a run in a temporary directory, whose files are measured between two steps.
#include "app/playground/bench_run.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

namespace claudefs::app {
namespace {

TEST(Bench, OneThreadWritesAsMuchAsSeveralTogether) {
  BenchOptions options;
  options.directory = ::testing::TempDir() + "claudefs-bench-XXXXXX";
  ASSERT_NE(::mkdtemp(options.directory.data()), nullptr);
  options.threads = 2;
  options.big_bytes = 4_MiB;
  options.files = options.small_files = 1;
  std::vector<u64> written;
  EXPECT_TRUE(run_bench(options, [&](const std::string& step) {
    if (!step.starts_with("read it back")) return;
    u64& bytes = written.emplace_back(0);
    for (const auto& entry : std::filesystem::recursive_directory_iterator(options.directory))
      if (entry.is_regular_file()) bytes += entry.file_size();
  }));
  EXPECT_EQ(written, (std::vector<u64>{4_MiB, 4_MiB}));
  EXPECT_TRUE(std::filesystem::remove(options.directory));
}

}  // namespace
}  // namespace claudefs::app
