// Goal: the kernel keeps no name or attributes beyond their lease, also after a rename. Method: a kernel
// that records invalidations, under one of two clients of a simulated cluster.
#include "client/tests/fake_kernel.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct KernelCacheTest : LeasesTest {
  using Names = std::vector<std::pair<InodeId, std::string>>;
  void SetUp() override {
    const Opened made = create(b, "file");
    file = made.inode.id;
    ASSERT_TRUE(write(b, made.handle, 0, "old"));
    ASSERT_TRUE(cluster.run(b, b.fs->release(made.handle)));
    size_of(a, file);
    cluster.world.run_for(2s);
    opened = cluster.run(a, kernel.open_file(file, writing())).value();
    ASSERT_EQ(cluster.run(a, kernel.read_pages(opened)).value().size(), 3u);
  }

  FakeKernel kernel{a};
  InodeId file{};
  Opened opened;
};

TEST_F(KernelCacheTest, a_rename_into_a_shared_directory_invalidates_the_name_and_does_not_wait) {
  const InodeId shared = cluster.run(b, b.fs->make_directory(node("shared"))).value().id;
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "file")));
  ASSERT_EQ(kernel.give_name(meta::kRootInode, "file", file), 1s);
  const runtime::Instant began = a.node.now();
  ASSERT_TRUE(cluster.run(a, a.fs->rename({meta::kRootInode, "file", shared, "result"})));
  EXPECT_LT(a.node.now() - began, 500ms);
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(shared, "result", {})));
  EXPECT_EQ(kernel.invalidated_names, (Names{{shared, "result"}}));
}

TEST_F(KernelCacheTest, a_lease_from_during_a_rename_does_not_cover_the_name) {
  const InodeId shared = cluster.run(b, b.fs->make_directory(node("shared"))).value().id;
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "file")));
  ASSERT_EQ(kernel.give_name(meta::kRootInode, "file", file), 1s);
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
  EXPECT_EQ(kernel.invalidated_names, (Names{{shared, "result"}}));
}

// The request that holds the page may wait at the leader for that very recall.
TEST_F(KernelCacheTest, no_recall_waits_for_a_locked_page) {
  kernel.pages_take = 3s;
  const runtime::Instant began = cluster.world.now();
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 6})));
  ASSERT_EQ(kernel.pages_invalidated_from.size(), 1u);
  ASSERT_EQ(size_of(a, file), 6u);
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 9})));
  EXPECT_LT(cluster.world.now() - began, 100ms);
}

}  // namespace
}  // namespace claudefs::client::testing
