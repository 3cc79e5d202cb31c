// Goal: a client keeps its line full, and the queue on it short, whatever the line carries.
// Method: many transfers begin at once on a modelled line, in simulated time.
#include "data/detail/segments/transfer_window.h"

#include <gtest/gtest.h>

#include "data/tests/service_rig.h"
#include "sim/run.h"

namespace claudefs::data {
namespace transfer_window_test {
using namespace std::chrono_literals;
using runtime::Duration;
using runtime::Instant;

struct Line {
  Line(Duration mib, Duration trip) : time_for_mib(mib), round_trip(trip) {}

  runtime::Task<void> read(u64 bytes) {
    const TransferWindow::Slot slot = co_await TransferWindow::enter(window, bytes);
    free_at =
        std::max(free_at, node.now()) + time_for_mib * static_cast<i64>(bytes) / static_cast<i64>(1_MiB);
    const Duration takes = free_at - node.now() + round_trip;
    slowest = std::max(slowest, takes);
    co_await node.executor().sleep(takes);
    window->note_arrived(bytes);
    ++ended;
  }
  runtime::Task<void> hang(u64 bytes) {
    const TransferWindow::Slot slot = co_await TransferWindow::enter(window, bytes);
    co_await node.executor().sleep(1h);
  }
  Duration time_to_read(int count, u64 bytes) {
    const Instant began = world.now();
    ended = 0;
    for (int i = 0; i < count; ++i) scope.spawn(read(bytes));
    EXPECT_TRUE(world.run_until([&] { return ended == count; }, 10min));
    return world.now() - began;
  }

  Duration time_for_mib, round_trip, slowest{0};
  sim::World world{1};
  sim::Node& node = world.add_node("a");
  std::shared_ptr<TransferWindow> window = std::make_shared<TransferWindow>(node.executor(), kReadWindow);
  Instant free_at = node.now();
  int ended = 0;
  runtime::Scope scope{node.executor()};
};

TEST(TransferWindow, ASlowLineIsFullAndItsQueueShort) {
  Line line(80ms, 1ms);
  EXPECT_LT(line.time_to_read(1000, 256_KiB), 20s + 100ms);
  EXPECT_LT(line.slowest, 500ms);
}

TEST(TransferWindow, AFastLineIsFullAfterAFewRoundTrips) {
  for (const Duration trip : {1ms, 50ms}) {
    Line line(1ms, trip);
    EXPECT_LT(line.time_to_read(2000, 1_MiB), 2s + 8 * trip);
  }
}

TEST(TransferWindow, ItShrinksDuringAPause) {
  Line line(1ms, 1ms);
  line.time_to_read(1000, 1_MiB);
  line.world.run_for(1s);
  line.time_for_mib = 80ms;
  line.time_to_read(200, 256_KiB);
  EXPECT_LT(line.slowest, 500ms);
}

TEST(TransferWindow, ReadsThatHangHoldUpOnlyLargeOnesAndNotForEver) {
  Line line(1ms, 1ms);
  line.scope.spawn(line.hang(8_MiB));
  EXPECT_LT(line.time_to_read(10, 4_KiB), 10ms);
  EXPECT_LT(line.time_to_read(10, 1_MiB), kReadWindow.hung + 100ms);
}

// A call that renews the session waits in the same queue.
TEST(TransferWindow, AWriterAt20MbitQueuesForLessThanThreeSeconds) {
  ServiceRig rig(3);
  rig.client.time_for_byte = 400ns;
  rig.store(noises(64, 250'000, 1));
  EXPECT_GT(rig.client.longest_queue, 1s);
  EXPECT_LT(rig.client.longest_queue, 3s);
}

TEST(TransferWindow, LargeSegmentsQueueNoLongerThanSmallOnes) {
  ServiceRig rig(12);
  rig.router.min_client_level = 5;
  rig.router.rebuild();
  rig.client.time_for_byte = 400ns;
  EXPECT_GT(rig.segment_of(rig.store(noises(64, 250'000, 1))).length, 7_MiB);
  EXPECT_LT(rig.client.longest_queue, 3s);
}

TEST(TransferWindow, JournalAppendsAt4MbitDoNotTimeOut) {
  ServiceRig rig(3);
  rig.client.time_for_byte = 2us;
  std::vector<runtime::Task<Result<StoredChunks>>> stores;
  for (const Buffer& chunk : noises(300, 12'000, 1)) stores.push_back(rig.io->store({chunk}));
  const auto results = sim::run(rig.world, rig.env, runtime::join_all(rig.env.executor(), std::move(stores)));
  for (const auto& stored : results.value()) ASSERT_TRUE(stored);
  EXPECT_LT(rig.client.longest_queue, 3s);
}

runtime::Task<Result<void>> all_succeed(runtime::Env* env, std::vector<runtime::Task<Result<Buffer>>> reads) {
  for (Result<Buffer>& got : co_await runtime::join_all(env->executor(), std::move(reads)))
    co_await std::move(got);
  co_return Result<void>();
}

TEST(TransferWindow, AReaderAt40MbitRebuildsNothing) {
  ServiceRig rig(3);
  const StoredChunks stored = rig.store(noises(64, 250'000, 1));
  rig.io = rig.chunk_io();
  rig.client.time_for_byte = 200ns;
  std::vector<runtime::Task<Result<Buffer>>> reads;
  // Backwards, so that each has its own call.
  for (std::size_t i = stored.chunks.size(); i-- > 0;) reads.push_back(rig.io->read(stored.chunks[i].ref));
  EXPECT_TRUE(rig.wait(all_succeed(&rig.env, std::move(reads))));
  EXPECT_EQ(rig.io->stats().degraded_reads, 0u);
  EXPECT_LT(rig.client.longest_queue, 1s);
}

TEST(TransferWindow, NeighboursThatHaveWaitedStillShareCalls) {
  ServiceRig rig(3);
  const StoredChunks stored = rig.store(noises(128, 64'000, 1));
  rig.io = rig.chunk_io();
  rig.client.calls = 0;
  std::vector<runtime::Task<Result<Buffer>>> reads;
  for (const auto& chunk : stored.chunks) reads.push_back(rig.io->read(chunk.ref));
  EXPECT_TRUE(rig.wait(all_succeed(&rig.env, std::move(reads))));
  EXPECT_LE(rig.client.calls, 16u);  // there are eight shards of data
}

}  // namespace transfer_window_test
}  // namespace claudefs::data
