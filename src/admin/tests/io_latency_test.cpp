// Goal: a window reports what is typical now, and an operation that hangs counts before it ends.
#include "admin/io_latency.h"

#include <gtest/gtest.h>

#include "runtime/direct_file.h"
#include "runtime/scope.h"
#include "runtime/shared_file.h"
#include "sim/run.h"

namespace claudefs::admin {
namespace {
using namespace std::chrono_literals;

runtime::Task<Result<void>> taking(runtime::Executor& executor, runtime::Duration time) {
  co_await executor.sleep(time);
  co_return Result<void>();
}

runtime::Task<void> timed_in(LatencyWindow& window, runtime::Task<Result<void>> operation) {
  (void)co_await window.time(std::move(operation));
}

struct IoLatencyTest : ::testing::Test {
  void record(runtime::Duration time) {
    ASSERT_TRUE(sim::run(world, node, window.time(taking(node.executor(), time))).value());
  }
  sim::World world{1};
  sim::Node& node = world.add_node("node");
  LatencyWindow window{node.executor(), 30s};
};

TEST_F(IoLatencyTest, OneOutlierAndOldSamplesDoNotCount) {
  record(5s);
  record(2ms);
  EXPECT_EQ(window.recent().median_us, 0u);
  record(2ms);
  EXPECT_NEAR(static_cast<double>(window.recent().median_us), 2000, 1000);
  world.run_for(31s);
  EXPECT_EQ(window.recent().median_us, 0u);
  EXPECT_EQ(window.histogram().count(), 3u);
}

TEST_F(IoLatencyTest, AHangingOperationCountsUntilItIsAbandoned) {
  {
    runtime::Scope scope(node.executor());
    scope.spawn(timed_in(window, taking(node.executor(), 1h)));
    world.run_for(10s);
    EXPECT_GE(window.recent().stalled_us, 9'000'000u);
  }
  EXPECT_EQ(window.recent().stalled_us, 0u);
}

runtime::Task<Result<void>> flush_thrice(runtime::Env& env, std::string directory) {
  co_await env.disk().make_directory(directory);
  const auto file = co_await env.disk().open(directory + "/file", runtime::OpenMode::create);
  if (dynamic_cast<runtime::DirectFile*>(file.get()) == nullptr) co_return fail(Errc::unsupported);
  for (int i = 0; i < 3; ++i) co_await file->flush();
  co_return Result<void>();
}

TEST_F(IoLatencyTest, ChargesTheInnermostDeviceAndKeepsFilesDirect) {
  IoMonitor monitor(node, {"/data", "/data/fast", "/data2"});
  for (const char* directory : {"/data/fast/raft", "/data22"})
    ASSERT_TRUE(sim::run(world, node, flush_thrice(monitor.env(), directory)).value());
  for (const DiskLatency& disk : monitor.recent().disks)
    EXPECT_EQ(disk.flush.median_us != 0, disk.directory == "/data/fast") << disk.directory;
}

runtime::Task<Result<void>> write_thrice(runtime::Env* env, std::string path, bool is_direct) {
  const auto file = co_await env->disk().open(path, runtime::OpenMode::create);
  if (is_direct) co_await dynamic_cast<runtime::DirectFile&>(*file).go_direct();
  Buffer block = Buffer::allocate(4096, 4096);
  std::ranges::fill(block.mutable_span(), std::byte{1});
  const std::vector<Buffer> pieces(1, block);
  for (int i = 0; i < 3; ++i) co_await file->write_at(0, pieces);
  co_return Result<void>();
}

TEST_F(IoLatencyTest, TimesOnlyTheWritesThatReachTheDisk) {
  for (const bool is_direct : {false, true}) {
    IoMonitor monitor(node, {"disk"});
    ASSERT_TRUE(sim::run(world, node, write_thrice(&monitor.env(), "disk", is_direct)).value());
    EXPECT_EQ(monitor.recent().write(0).median_us != 0, is_direct);
  }
}

}  // namespace
}  // namespace claudefs::admin
