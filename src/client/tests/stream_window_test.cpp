// Goal: a stream's window grows while it limits the rate, within the memory budget, and only with several
// cores. Method: small initial windows on a fake cluster with delays, in simulated time.
#include <gtest/gtest.h>

#include "base/tests/noise.h"
#include "client/tests/fake_cluster.h"
#include "sim/run.h"

namespace claudefs::client::stream_window_test {

using namespace std::chrono_literals;

constexpr u64 kInitial = 512_KiB, kDirtyTotal = 3_MiB, kSize = 16_MiB, kStep = 128_KiB;

u64 max_dirty(unsigned reactors, runtime::Duration store_delay) {
  sim::World world{7};
  sim::Node& node = world.add_node("client");
  node.set_reactors(reactors);
  testing::FakeCluster cluster{node};
  const auto run = [&](auto task) { return sim::run(world, node, std::move(task), 30min).value(); };
  Options options;
  options.dirty_bytes_per_file = kInitial;
  options.dirty_bytes_total = kDirtyTotal;
  const auto fs = cluster.mount(node, options);
  EXPECT_TRUE(run(fs->start()));
  NewNode created;
  created.parent = meta::kRootInode;
  created.name = "stream";
  const HandleId file = run(fs->create_file(created, {.read = true, .write = true})).value().handle;
  u64 seen = 0;
  cluster.chunks->delay = store_delay;
  for (u64 at = 0; at < kSize; at += kStep) {
    EXPECT_TRUE(run(fs->write(file, at, Buffer::copy_of(noise_text(kStep, at + 1)))));
    seen = std::max(seen, fs->dirty_bytes());
  }
  EXPECT_TRUE(run(fs->fsync(file)));
  EXPECT_TRUE(run(fs->stop()));
  return seen;
}

TEST(StreamWindowTest, grows_to_half_of_the_dirty_budget) {
  const u64 dirty = max_dirty(4, 20ms);
  EXPECT_GT(dirty, kDirtyTotal / 2 - kStep);
  EXPECT_LE(dirty, kDirtyTotal / 2);
}

TEST(StreamWindowTest, stays_with_one_core) { EXPECT_EQ(max_dirty(1, 20ms), kInitial); }

TEST(StreamWindowTest, stays_when_the_nodes_are_the_limit) { EXPECT_EQ(max_dirty(4, 400ms), kInitial); }

}  // namespace claudefs::client::stream_window_test
