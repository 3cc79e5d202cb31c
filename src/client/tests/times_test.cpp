// Goal: all files have times from one clock, that of the servers, and a time that was shown does not change.
// Method: clients whose own clocks are wrong.
#include <gtest/gtest.h>

#include "client/detail/session/server_clock.h"
#include "client/tests/shared_cluster.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

class TimesTest : public ::testing::Test {
 protected:
  Opened create(SharedCluster::Client& at, const std::string& name) {
    NewNode node;
    node.parent = meta::kRootInode;
    node.name = name;
    node.mode = 0644;
    OpenFlags flags;
    flags.write = true;
    return *cluster.run(at, at.fs->create_file(node, flags));
  }
  void write(SharedCluster::Client& at, HandleId handle, const std::string& text) {
    ASSERT_TRUE(cluster.run(at, at.fs->write(handle, 0, Buffer::copy_of(as_bytes(text)))).has_value());
  }
  Inode stat(SharedCluster::Client& at, InodeId inode) {
    return *cluster.run(at, at.fs->get_attributes(inode));
  }

  SharedCluster cluster{7};
  SharedCluster::Client& a = cluster.add_client("a");
  SharedCluster::Client& b = cluster.add_client("b");
};

TEST_F(TimesTest, an_access_time_stays_and_so_do_the_kernels_pages) {
  for (SharedCluster::Client* reader : {&a, &b}) {
    const Opened file = create(a, reader == &a ? "own" : "other");
    write(a, file.handle, "x");
    ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
    const auto read_keeps_pages = [&] {
      const Opened opened = *cluster.run(*reader, reader->fs->open(file.inode.id, {}));
      EXPECT_TRUE(cluster.run(*reader, reader->fs->read(opened.handle, 0, 1)).has_value());
      EXPECT_TRUE(cluster.run(*reader, reader->fs->release(opened.handle)).has_value());
      return opened.keep_cache;
    };
    EXPECT_FALSE(read_keeps_pages());
    const meta::Time accessed = stat(*reader, file.inode.id).accessed;
    EXPECT_GT(accessed, file.inode.accessed);
    cluster.world.run_for(2 * Options().access_times_after);
    EXPECT_EQ(stat(*reader, file.inode.id).accessed, accessed);
    EXPECT_TRUE(read_keeps_pages());
  }
}

TEST_F(TimesTest, a_file_that_stays_open_for_reading_counts_as_read) {
  const auto opened_with = [&](const std::string& name, OpenFlags flags) {
    const Opened file = create(a, name);
    EXPECT_TRUE(cluster.run(a, a.fs->release(file.handle)));
    EXPECT_TRUE(cluster.run(a, a.fs->open(file.inode.id, std::move(flags))));
    return file.inode;
  };
  const Inode mapped = opened_with("mapped", {}), saved = opened_with("saved", {.keep_access_time = true}),
              log = opened_with("log", {.read = false, .write = true});
  cluster.world.run_for(21min);
  EXPECT_GT(stat(b, mapped.id).accessed, mapped.accessed);
  for (const Inode& unread : {saved, log}) EXPECT_EQ(stat(b, unread.id).accessed, unread.accessed);
}

TEST_F(TimesTest, a_client_with_a_wrong_clock_gives_files_the_servers_time) {
  for (const runtime::Duration wrong : {3s, -3s, 3600s}) {
    a.node.jump_clock(wrong);
    const std::string suffix = std::to_string(wrong.count());
    const Opened source = create(a, "source" + suffix);
    write(a, source.handle, "x");
    const Inode first = stat(a, source.inode.id);
    cluster.world.run_for(5ms);
    const Opened made = create(b, "made" + suffix);
    EXPECT_LT(first.modified, made.inode.modified);
    cluster.world.run_for(5ms);
    AttributeChange touch;
    touch.accessed_now = touch.modified_now = true;
    const Inode touched = *cluster.run(a, a.fs->set_attributes(source.inode.id, touch));
    EXPECT_GT(touched.modified, made.inode.modified);
    EXPECT_EQ(touched.modified, touched.accessed);
    cluster.world.run_for(5ms);
    EXPECT_GT(create(b, "last" + suffix).inode.modified, touched.modified);
  }
}

TEST_F(TimesTest, a_time_that_was_shown_stays_when_the_file_is_committed) {
  const Opened file = create(a, "f");
  for (const bool with_mode : {false, true}) {
    write(a, file.handle, "text");
    if (with_mode) {
      cluster.world.run_for(5ms);
      AttributeChange change;
      change.mode = 0600;
      ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, change)).has_value());
    }
    const Inode before = stat(a, file.inode.id);
    cluster.world.run_for(20ms);
    ASSERT_TRUE(cluster.run(a, a.fs->flush(file.handle)).has_value());
    for (SharedCluster::Client* at : {&a, &b}) {
      EXPECT_EQ(stat(*at, file.inode.id).changed, before.changed);
      EXPECT_EQ(stat(*at, file.inode.id).modified, before.modified);
    }
    cluster.world.run_for(20ms);
  }
}

// As tar does: it writes a large file, sets its time and closes it. Write-backs run meanwhile.
Task<Result<void>> extract(sim::Node* node, FileSystem* fs, Opened file, u64 pieces, meta::Time time) {
  constexpr u64 kPiece = 256_KiB;
  const Buffer zeros = Buffer::copy_of(as_bytes(std::string(kPiece, '\0')));
  for (u64 piece = 0; piece < pieces; ++piece) {
    co_await fs->write(file.handle, piece * kPiece, zeros);
    co_await node->executor().sleep(runtime::Duration(node->random().next() % 20'000));
  }
  AttributeChange change;
  change.modified = time;
  co_await fs->set_attributes(file.inode.id, change);
  co_return co_await fs->flush(file.handle).result();
}

TEST_F(TimesTest, times_that_are_set_last_stay_whenever_a_write_back_begins) {
  Options options;
  options.flush_run_bytes = 1_MiB;
  SharedCluster::Client& writer = cluster.add_client("writer", options);
  for (u64 pieces = 1; pieces <= 20; ++pieces) {
    const Opened file = create(writer, "f" + std::to_string(pieces));
    const meta::Time time{1'000'000, static_cast<u32>(pieces)};
    ASSERT_TRUE(cluster.run(writer, extract(&writer.node, writer.fs.get(), file, pieces, time)).has_value());
    EXPECT_EQ(stat(writer, file.inode.id).modified, time) << pieces << " pieces";
    EXPECT_EQ(stat(b, file.inode.id).modified, time) << pieces << " pieces";
  }
}

TEST_F(TimesTest, a_write_to_a_file_of_the_future_is_of_now) {
  const Opened file = create(a, "f");
  AttributeChange future;
  future.modified = meta::Time{file.inode.modified.seconds + 100'000, 5};
  EXPECT_EQ(cluster.run(a, a.fs->set_attributes(file.inode.id, future))->modified, *future.modified);
  EXPECT_EQ(stat(b, file.inode.id).modified, *future.modified);
  write(a, file.handle, "x");
  const Inode shown = stat(a, file.inode.id);
  EXPECT_LT(shown.modified, *future.modified);
  EXPECT_EQ(stat(b, file.inode.id).modified, shown.modified);
}

TEST_F(TimesTest, servers_of_an_older_release_are_not_told_what_they_would_not_keep) {
  ServerClock clock(a.node);
  clock.heard(NodeId{1}, 1'000'000'000);
  EXPECT_TRUE(clock.is_taken_by_all());
  clock.heard(NodeId{2}, 0);
  EXPECT_FALSE(clock.is_taken_by_all());
  clock.heard(NodeId{2}, 1'000'000'000);  // after its upgrade
  EXPECT_TRUE(clock.is_taken_by_all());
}

}  // namespace
}  // namespace claudefs::client::testing
