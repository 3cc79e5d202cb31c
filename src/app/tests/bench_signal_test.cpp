// Goal: an interrupted `claudefs bench` stops, removes only its own files, and ends with the signal.
// Method: a child process signals itself between two steps.
#include <gtest/gtest.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "app/playground/bench_run.h"

namespace claudefs::app {
namespace {

void interrupt_bench(const std::string& directory, int number, const std::string& at_step) {
  std::signal(number, SIG_DFL);
  bool signalled = false;
  (void)run_bench({.directory = directory, .threads = 2, .big_bytes = 2_MiB, .files = 1, .small_files = 1},
                  [&](const std::string& step) {
                    if (signalled) std::_Exit(1);
                    signalled = step == at_step;
                    if (signalled) std::raise(number);
                  });
}

TEST(BenchDeathTest, RemovesItsFilesAfterASignal) {
  for (const auto& [number, step] :
       {std::pair{SIGINT, "read it back (1 thread)"}, {SIGTERM, "read it back (2 threads)"}}) {
    std::string directory = ::testing::TempDir() + "claudefs-bench-XXXXXX";
    ASSERT_NE(::mkdtemp(directory.data()), nullptr);
    std::filesystem::create_directory(directory + "/other");
    EXPECT_EXIT(interrupt_bench(directory, number, step), ::testing::KilledBySignal(number), "");
    EXPECT_EQ(std::filesystem::remove_all(directory), 2u);
  }
}

}  // namespace
}  // namespace claudefs::app
