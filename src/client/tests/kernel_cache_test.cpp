// Goal: the kernel keeps no name or attributes beyond their lease, also after a rename or a handover. Method:
// a kernel that records invalidations, under one of two clients of a simulated cluster.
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
  Handover hand_over() {
    EXPECT_TRUE(sim::run(cluster.world, a.node, kernel.cache.hand_over(&state)));
    return cluster.run(a, a.fs->hand_over()).value();
  }
  SharedCluster::Client& replace_client(Handover handover) {
    a.fs->complete_handover();
    SharedCluster::Client& next = cluster.add_client("next", {}, std::move(handover));
    cluster.world.isolate("a");
    return next;
  }

  FakeKernel kernel{a};
  InodeId file{};
  Opened opened;
  access::fuse::KernelState state;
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

TEST_F(KernelCacheTest, a_handover_invalidates_attributes_and_the_successor_waits_for_names) {
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "file")));
  ASSERT_GT(kernel.cache.give_attributes(opened.inode), 0s);
  ASSERT_EQ(kernel.give_name(meta::kRootInode, "file", file), 1s);
  const Handover handover = hand_over();
  EXPECT_EQ(kernel.invalidated_attributes, std::vector<InodeId>{file});
  EXPECT_EQ(std::ranges::count(handover.leased, meta::kRootInode), 1) << "older releases rely on it";

  FakeKernel successor(replace_client(handover));
  successor.cache.take_over(state);
  const runtime::Instant began = b.node.now();
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(meta::kRootInode, "file", {})));
  EXPECT_GE(b.node.now() - began, 1s);
  EXPECT_LT(b.node.now() - began, 1200ms);
}

TEST_F(KernelCacheTest, a_recall_invalidates_what_an_older_release_has_not_passed_on) {
  Handover handover = hand_over();
  handover.leased.clear();
  state.written.clear();
  FakeKernel successor(replace_client(std::move(handover)));
  successor.cache.take_over(state);
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  EXPECT_EQ(successor.invalidated_attributes, std::vector<InodeId>{file});
}

TEST_F(KernelCacheTest, after_a_failed_handover_a_recall_invalidates_names) {
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "file")));
  ASSERT_EQ(kernel.give_name(meta::kRootInode, "file", file), 1s);
  (void)hand_over();
  a.fs->take_back();
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(meta::kRootInode, "file", {})));
  EXPECT_EQ(kernel.invalidated_names, (Names{{meta::kRootInode, "file"}}));
}

// The request that holds the page is left to the next process, or waits at the leader for that very recall.
TEST_F(KernelCacheTest, neither_a_recall_nor_a_handover_waits_for_a_locked_page) {
  kernel.pages_take = 3s;
  const runtime::Instant began = cluster.world.now();
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 6})));
  ASSERT_EQ(kernel.pages_invalidated_from.size(), 1u);
  ASSERT_EQ(size_of(a, file), 6u);
  (void)hand_over();
  a.fs->take_back();
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 9})));
  EXPECT_LT(cluster.world.now() - began, 100ms);
}

}  // namespace
}  // namespace claudefs::client::testing
