// Goal: files without a name cost no commit each, stay while a client needs them, and go soon after.
// Method: clients of a simulated cluster; the test counts the entries of its log and the inodes of its shard.
#include "client/tests/held_fixture.h"
#include "meta/steps.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct UnnamedFilesTest : HeldInodesTest {
  UnnamedFilesTest() {
    b.chunks->chunks_of = a.chunks.get();
    cluster.world.run_for(31s);  // a new leader purges nothing
  }
  Opened unnamed(const std::string& text, bool linkable = true) {
    const Opened file = cluster.run(a, a.fs->create_unnamed(in(directory, ""), writing(), linkable)).value();
    EXPECT_TRUE(cluster.run(a, a.fs->write(file.handle, 0, Buffer::copy_of(text))));
    return file;
  }
  Result<Inode> link(const Opened& file, const std::string& name) {
    return cluster.run(a, a.fs->link(file.inode.id, directory, name, {}));
  }
  void close(const Opened& file) { EXPECT_TRUE(cluster.run(a, a.fs->release(file.handle))); }
  u64 inodes() { return cluster.run(b, b.router->call(ShardId{0}, meta::ShardUsage())).value().inodes; }

  const InodeId directory = make_directory("d");
};

TEST_F(UnnamedFilesTest, are_made_and_linked_without_a_commit_each) {
  const std::size_t log = cluster.log.size();
  for (std::size_t i = 0; i < 100; ++i) {
    const Opened file = unnamed(std::string(i * 200, 'x'));
    if (i % 2 != 0) EXPECT_EQ(link(file, std::to_string(i)).value().size, i * 200);
    close(file);
  }
  EXPECT_EQ(names_in(b, directory).size(), 50u);
  EXPECT_LT(cluster.log.size() - log, 15u);
  for (const std::size_t i : {1, 99})
    EXPECT_EQ(content_of(b, directory, std::to_string(i)), std::string(i * 200, 'x'));
}

TEST_F(UnnamedFilesTest, get_no_name_if_they_were_made_so) {
  EXPECT_EQ(link(unnamed("text", false), "f").error().code, Errc::not_found);
}

TEST_F(UnnamedFilesTest, are_written_without_a_commit_each_and_purged_without_a_recall) {
  const std::size_t log = cluster.log.size();
  for (int i = 0; i < 100; ++i) {
    const Opened file = create(a, directory, "f").value();
    EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "f", {})));
    EXPECT_TRUE(cluster.run(a, a.fs->write(file.handle, 0, Buffer::copy_of("text"))));
    close(file);
  }
  EXPECT_TRUE(cluster.run(a, a.fs->sync_all()));
  EXPECT_LT(cluster.log.size() - log, 10u);
  cluster.world.run_for(35s);
  EXPECT_EQ(inodes(), 2u);
  EXPECT_EQ(a.fs->lease_stats().recalls, 0u);
}

TEST_F(UnnamedFilesTest, are_not_purged_while_their_link_waits) {
  const Opened file = unnamed("text");
  ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)));
  cluster.loses_requests_of = meta::ApplySteps::kKind;
  ASSERT_TRUE(link(file, "f"));
  close(file);
  cluster.world.run_for(36s);
  cluster.loses_requests_of = 0;
  EXPECT_EQ(content_of(b, directory, "f"), "text");
}

TEST_F(UnnamedFilesTest, of_another_client_follow_the_last_change_of_a_held_directory) {
  write_file(a, directory, "first", "a");
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(directory, {.mode = 02777, .gid = 77})));
  EXPECT_EQ(cluster.run(b, b.fs->create_unnamed(in(directory, ""), writing(), true)).value().inode.gid, 77u);
}

TEST_F(UnnamedFilesTest, go_as_fast_as_they_come) {
  for (int i = 0; i < 3000; ++i) {
    ASSERT_TRUE(cluster.run(a, a.fs->make_node(in(directory, "f"))));
    ASSERT_TRUE(cluster.run(a, a.fs->unlink(directory, "f", {})));
  }
  cluster.world.run_for(4s);
  EXPECT_EQ(inodes(), 2u);
}

}  // namespace
}  // namespace claudefs::client::testing
