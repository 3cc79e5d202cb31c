// Goal: a stream keeps the nodes busy, however long they take to answer. Method: one writer on a fake cluster
// with delays, which counts its calls.
#include <gtest/gtest.h>

#include "base/tests/noise.h"
#include "client/tests/fake_cluster.h"
#include "sim/run.h"

namespace claudefs::client::stream_test {

using namespace std::chrono_literals;

class StreamTest : public ::testing::Test {
 protected:
  // Writes a file in steps of 128 KiB, syncs it and reads it back. A part has 960 KiB.
  void stream(u64 size, runtime::Duration pause) {
    Options options;
    options.flush_run_bytes = 1_MiB;
    options.dirty_bytes_per_file = 8_MiB;
    const auto fs = cluster_.mount(node_, options);
    ASSERT_TRUE(run(fs->start()));
    NewNode node;
    node.parent = meta::kRootInode;
    node.name = "stream";
    const HandleId file = run(fs->create_file(node, {true, true, false, false})).value().handle;
    const std::string content = noise_text(size, 1);
    for (u64 at = 0; at < size; at += 128_KiB) {
      ASSERT_TRUE(run(fs->write(file, at, Buffer::copy_of(std::string_view(content).substr(at, 128_KiB)))));
      world_.run_for(pause);
    }
    pauses_ = cluster_.chunks->stores_after_pause - 1;
    ASSERT_TRUE(run(fs->fsync(file)));
    std::string back;
    for (u64 at = 0; at < size; at += 1_MiB) {
      const ReadResult read = run(fs->read(file, at, 1_MiB)).value();
      for (const Buffer& piece : read.pieces) back += piece.text();
    }
    EXPECT_TRUE(back == content);
    stores_ = cluster_.chunks->stores;
    stored_twice_ = cluster_.chunks->stats().chunks_stored - cluster_.chunks->chunks.size();
    ASSERT_TRUE(run(fs->stop()));
  }
  template <class T>
  T run(runtime::Task<T> task) {
    return sim::run(world_, node_, std::move(task), 30min).value();
  }

  sim::World world_{7};
  sim::Node& node_ = world_.add_node("client");
  testing::FakeCluster cluster_{node_};
  int pauses_ = 0, stores_ = 0;
  u64 stored_twice_ = 0;
};

TEST_F(StreamTest, chunks_are_stored_without_a_pause) {
  cluster_.chunks->delay = 30ms;
  stream(24_MiB, 1ms);
  EXPECT_EQ(pauses_, 0);
}

TEST_F(StreamTest, parts_share_a_commit_when_commits_are_slow) {
  cluster_.chunks->delay = 1ms;
  cluster_.router.delay = 50ms;
  stream(24_MiB, 100us);
  const int commits = cluster_.router.calls[meta::CommitWrite::kKind];
  EXPECT_GT(commits, 0);
  EXPECT_LE(commits, stores_ / 2);
  EXPECT_EQ(stored_twice_, 0u);
}

// The parameter is the number of the part whose pins have ended.
struct LatePartTest : StreamTest, ::testing::WithParamInterface<int> {};
INSTANTIATE_TEST_SUITE_P(, LatePartTest, ::testing::Range(1, 8));

TEST_P(LatePartTest, a_commit_heeds_the_pins_of_each_of_its_parts) {
  cluster_.chunks->delay = 1ms;
  cluster_.router.delay = 50ms;
  cluster_.chunks->late_store = GetParam();
  stream(8_MiB, 100us);
  EXPECT_GT(stored_twice_, 0u);
}

}  // namespace claudefs::client::stream_test
