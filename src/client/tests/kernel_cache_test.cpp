// Goal: the kernel keeps cached pages and names exactly as long as they are valid. Method: a kernel that
// records invalidations, under one of two clients of a simulated cluster.
#include "client/detail/write/pending_writes.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct KernelCacheTest : LeasesTest, KernelCaches {
  void SetUp() override {
    a.fs->set_kernel(this);
    const Opened made = create(b, "file");
    file = made.inode.id;
    ASSERT_TRUE(write(b, made.handle, 0, "old"));
    ASSERT_TRUE(cluster.run(b, b.fs->release(made.handle)));
    size_of(a, file);
    cluster.world.run_for(2s);
    reader = open(a, file, reading());
    ASSERT_EQ(read(a, reader), "old");
  }
  void TearDown() override { a.fs->set_kernel(nullptr); }
  void forget_attributes(InodeId) override {}
  Task<void> forget_content(InodeId) override {
    while (a.node.now() < page_locked_until) co_await a.node.executor().sleep(10ms);
    has_pages = false;
  }
  Task<void> forget_name(InodeId, std::string name) override {
    invalidated.push_back(std::move(name));
    co_return;
  }
  Task<void> write_and_look(HandleId handle, u64 offset, std::optional<bool>* had_pages) {
    const Result<void> done = co_await a.fs->write(handle, offset, Buffer::copy_of(as_bytes("new")));
    EXPECT_TRUE(done);
    *had_pages = has_pages;
  }

  InodeId file{};
  HandleId reader;
  bool has_pages = true;
  runtime::Instant page_locked_until{};
  std::vector<std::string> invalidated;
};

TEST_F(KernelCacheTest, pages_survive_a_remote_chmod_and_link) {
  ASSERT_TRUE(cluster.run(a, a.fs->release(reader)));
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  ASSERT_TRUE(cluster.run(b, b.fs->link(file, meta::kRootInode, "second", {})));
  const Opened again = cluster.run(a, a.fs->open(file, reading())).value();
  EXPECT_EQ(again.inode.mode, 0600);
  EXPECT_TRUE(again.keep_cache);
  EXPECT_TRUE(has_pages);
  ASSERT_TRUE(write(b, open(b, file, writing()), 0, "new"));
  EXPECT_FALSE(has_pages) << "the file is open again";
}

TEST_F(KernelCacheTest, stale_pages_are_gone_before_an_open_returns) {
  ASSERT_TRUE(cluster.run(a, a.fs->release(reader)));
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  ASSERT_TRUE(write(b, open(b, file, writing()), 0, "new"));
  open(a, file, reading());
  EXPECT_FALSE(has_pages);
}

TEST_F(KernelCacheTest, pages_read_during_a_write_are_gone_before_it_returns) {
  const HandleId writer = open(a, file, writing());
  for (const u64 offset : {u64{1_MiB}, u64{0}}) {
    ASSERT_TRUE(cluster.run(a, a.fs->fsync(writer)));
    cluster.world.run_for(10s);
    size_of(b, file);  // so that the write must wait for its lease
    has_pages = true;
    runtime::Scope scope(a.node.executor());
    std::optional<bool> had_pages;
    scope.spawn(write_and_look(writer, offset, &had_pages));
    const ReadResult got = cluster.run(a, a.fs->read(reader, 0, 3)).value();
    ASSERT_EQ(Buffer::join(got.pieces).text(), "old");
    ASSERT_TRUE(cluster.world.run_until([&] { return had_pages.has_value(); }, 1min));
    EXPECT_EQ(*had_pages, offset != 0);
  }
}

TEST_F(KernelCacheTest, a_write_waits_for_the_page_of_a_slow_read) {
  const HandleId writer = open(a, file, writing());
  size_of(b, file);  // so that the write must wait for its lease
  has_pages = true;
  page_locked_until = a.node.now() + 4s;
  runtime::Scope scope(a.node.executor());
  std::optional<bool> had_pages;
  scope.spawn(write_and_look(writer, 0, &had_pages));
  ASSERT_TRUE(cluster.run(a, a.fs->read(reader, 0, 3)));
  ASSERT_TRUE(cluster.world.run_until([&] { return had_pages.has_value(); }, 1min));
  EXPECT_FALSE(*had_pages);
}

// The reader may have been killed, and then the write itself may have locked the page.
TEST(PendingWrites, a_read_from_before_the_write_is_not_waited_for) {
  PendingWrites all;
  const u64 older = all.begin_read();
  const PendingWrites::Write write(all, 0, 10);
  all.note_read(older, 10, 10);
  EXPECT_FALSE(write.overlaps_older_read());
  all.note_read(older, 0, 4096);
  EXPECT_TRUE(write.overlaps_older_read());
  EXPECT_FALSE(write.missed());
  all.note_read(all.begin_read(), 0, 4096);
  EXPECT_TRUE(write.missed());
}

TEST_F(KernelCacheTest, a_rename_into_a_shared_directory_invalidates_the_name_and_does_not_wait) {
  const InodeId shared = cluster.run(b, b.fs->make_directory(node("shared"))).value().id;
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "file")));
  ASSERT_EQ(a.fs->give_name(meta::kRootInode, "file", file), 1s);
  const runtime::Instant began = a.node.now();
  ASSERT_TRUE(cluster.run(a, a.fs->rename({meta::kRootInode, "file", shared, "result"})));
  EXPECT_LT(a.node.now() - began, 500ms);
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(shared, "result", {})));
  EXPECT_EQ(invalidated, std::vector<std::string>{"result"});
}

TEST_F(KernelCacheTest, a_lease_from_during_a_rename_does_not_cover_the_name) {
  const InodeId shared = cluster.run(b, b.fs->make_directory(node("shared"))).value().id;
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "file")));
  ASSERT_EQ(a.fs->give_name(meta::kRootInode, "file", file), 1s);
  cluster.answers_after[meta::Rename::kKind] = 500ms;
  runtime::Scope scope(a.node.executor());
  scope.spawn([](FileSystem* fs, InodeId to) -> Task<void> {
    const Result<void> done = co_await fs->rename({meta::kRootInode, "file", to, "result"});
    EXPECT_TRUE(done);
  }(a.fs.get(), shared));
  cluster.world.run_for(100ms);
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(shared, "result", {})));
  ASSERT_TRUE(cluster.run(a, a.fs->get_attributes(shared)));
  ASSERT_EQ(scope.running(), 1u);
  cluster.world.run_for(500ms);
  EXPECT_EQ(invalidated, std::vector<std::string>{"result"});
}

}  // namespace
}  // namespace claudefs::client::testing
