// Goal: another client's change of a directory waits until the kernel trusts none of its names, and no
// longer. Method: a kernel that notes which names it has, under one of two clients of a simulated cluster.
#include "access/fuse/kernel/given_names.h"

#include <set>

#include "client/tests/fake_kernel.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct GivenNamesTest : LeasesTest, FakeKernel {
  GivenNamesTest() : FakeKernel(a) {}
  void TearDown() override { cluster.world.run_for(notice_takes + 1s); }
  Task<void> invalidate_name(InodeId, std::string name) override {
    last_notice = a.node.now();
    co_await a.node.executor().sleep(notice_takes);
    trusted.erase(name);
  }
  // How long a change by b takes after the kernel of a was given so many absent names.
  runtime::Duration change_after(std::size_t names) {
    size_of(a, meta::kRootInode);
    cluster.world.run_for(1s);  // a trusts its lease after its next keep-alive
    for (std::size_t i = 0; i < names; ++i)
      if (give_name(meta::kRootInode, std::to_string(i), {}) == 1s) trusted.insert(std::to_string(i));
    EXPECT_EQ(trusted.size(), names);
    const runtime::Instant began = a.node.now();
    create(b, "other");
    return a.node.now() - began;
  }

  std::set<std::string> trusted;
  runtime::Duration notice_takes = 1ms;
  runtime::Instant last_notice{};
};

TEST_F(GivenNamesTest, thousands_are_taken_back_before_their_time_is_over) {
  EXPECT_LT(change_after(3000), 200ms);
  EXPECT_EQ(trusted.size(), 0u);
}

// A lookup may wait long for the attributes, after it has got the name.
TEST_F(GivenNamesTest, one_that_has_gone_since_its_lookup_is_not_trusted) {
  const InodeId file = create(b, "file").inode.id;
  ASSERT_EQ(cluster.run(a, a.fs->lookup(meta::kRootInode, "file"))->id, file);
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(meta::kRootInode, "file", {})).has_value());
  cluster.world.run_for(6s);
  size_of(a, meta::kRootInode);  // another program gets the lease again
  EXPECT_EQ(give_name(meta::kRootInode, "file", file), 0s);
  EXPECT_EQ(give_name(meta::kRootInode, "file", {}), 1s);
}

TEST_F(GivenNamesTest, one_that_has_just_expired_is_invalidated_too) {
  ASSERT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, "new")));
  cluster.world.run_for(1s);
  ASSERT_EQ(give_name(meta::kRootInode, "new", {}), 1s);
  trusted.insert("new");
  cluster.world.run_for(1001ms);  // Linux trusts it until its next clock tick
  create(b, "new");
  EXPECT_TRUE(trusted.empty());
}

TEST_F(GivenNamesTest, after_a_recall_the_timeout_of_a_subdirectory_grows_with_the_time_since) {
  const InodeId sub =
      cluster.run(b, b.fs->make_directory({.parent = meta::kRootInode, .name = "sub", .mode = 0755}))->id;
  ASSERT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, "0")));
  change_after(1);
  const auto timeout_after = [&](runtime::Duration pause) {
    cluster.world.run_for(pause);
    size_of(a, meta::kRootInode);
    EXPECT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "sub")));
    return give_name(meta::kRootInode, "sub", sub);
  };
  EXPECT_EQ(timeout_after(10ms), 0s);
  const runtime::Duration timeout = timeout_after(2s);
  EXPECT_GT(timeout, 300ms);
  EXPECT_LT(timeout, 500ms);
  ASSERT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, "absent")));
  EXPECT_EQ(give_name(meta::kRootInode, "absent", {}), 0s);
  EXPECT_EQ(timeout_after(4s), 1s);
}

// Linux sets the timeout when the caller runs again, which would undo an earlier invalidation.
TEST_F(GivenNamesTest, a_short_timeout_is_not_invalidated_just_after_its_reply) {
  const InodeId sub =
      cluster.run(b, b.fs->make_directory({.parent = meta::kRootInode, .name = "sub", .mode = 0755}))->id;
  ASSERT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, "0")));
  change_after(1);
  cluster.world.run_for(2s);
  size_of(a, meta::kRootInode);
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "sub")));
  ASSERT_GT(give_name(meta::kRootInode, "sub", sub), 100ms);
  trusted.insert("sub");
  const runtime::Instant given = a.node.now();
  create(b, "next");
  EXPECT_TRUE(trusted.empty());
  EXPECT_GE(last_notice - given, 20ms);
  EXPECT_LT(a.node.now() - given, 100ms);
}

TEST_F(GivenNamesTest, too_many_to_note_are_waited_for) {
  EXPECT_GE(change_after(access::fuse::GivenNames::kMost + 1000), 1s);
}

TEST_F(GivenNamesTest, a_locked_directory_is_waited_for_only_as_long_as_they_are_trusted) {
  notice_takes = 5s;
  const runtime::Duration took = change_after(3000);
  EXPECT_GE(took, 1s);
  EXPECT_LT(took, 1200ms);
}

}  // namespace
}  // namespace claudefs::client::testing
