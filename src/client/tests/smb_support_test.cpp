// Goal: share modes bind every other handle, and case-insensitive lookups are current without repeated scans.
#include "client/tests/leases_fixture.h"
#include "meta/nfs_locks.h"

namespace claudefs::client::testing {
namespace {
using namespace std::chrono_literals;

class SmbSupport : public ::testing::TestWithParam<NameSync> {
 protected:
  static meta::SplitPolicy early_splits() {
    meta::SplitPolicy policy;
    policy.split_at = policy.split_held_at = 64;
    policy.merge_below = 5;
    return policy;
  }
  void SetUp() override {
    const cluster::ShardRequest raise{ShardId{0}, meta::SetLevel::kKind, {}, wire::encode(meta::SetLevel{3})};
    ASSERT_EQ(
        sim::run(cluster.world, cluster.servers[0]->node, cluster.servers[0]->service->execute(raise))->code,
        Errc::ok);
    cluster.world.run_for(2s);
    directory = cluster.run(a, a.fs->make_directory(node("d"))).value().id;
  }
  void create(SharedCluster::Client& at, const std::string& name) {
    ASSERT_TRUE(cluster.run(at, at.fs->make_node({.parent = directory, .name = name, .mode = 0644})));
  }
  std::string find(const std::string& name) {
    const auto found = cluster.run(a, a.fs->find_name_ignoring_case(directory, name, {}));
    return found ? *found : std::string(name_of(found.error().code));
  }

  SharedCluster cluster{5, early_splits(), 2};
  SharedCluster::Client& a = cluster.add_client("a", {.names = GetParam()});
  SharedCluster::Client& b = cluster.add_client("b", {.names = GetParam()});
  InodeId directory{};
};

TEST_P(SmbSupport, FindsWhatAnyClientCreatesWhileTheDirectorySplits) {
  for (int i = 0; i < 200; ++i) {
    ASSERT_EQ(find(fmt::format("ÄЖ{}X", i)), "not_found");
    create(i % 7 == 0 ? b : a, fmt::format("äж{}x", i));
    for (const int known : {i, i / 2})
      ASSERT_EQ(find(fmt::format("ÄЖ{}X", known)), fmt::format("äж{}x", known));
    cluster.world.run_for(50ms);
  }
  ASSERT_TRUE(cluster.run(a, a.fs->rename({directory, "äж1x", directory, "a\xff"})));
  EXPECT_EQ(find("ÄЖ1X"), "not_found");
  EXPECT_EQ(find("A\xff"), "a\xff");
  EXPECT_EQ(find("A\xfe"), "not_found");
}

TEST_P(SmbSupport, OwnChangesAndPausesCostNoScan) {
  for (int i = 0; i < 10; ++i) create(b, std::to_string(i));
  create(a, "first");
  EXPECT_EQ(find("FIRST"), "first");
  const u64 before = cluster.requests_of[meta::ReadDirectory::kKind];
  for (int i = 0; i < 30; ++i) {
    ASSERT_EQ(find(fmt::format("N{}", i)), "not_found");
    create(a, fmt::format("n{}", i));
    if (i % 5 == 0) cluster.world.run_for(20s);
  }
  EXPECT_LE(cluster.requests_of[meta::ReadDirectory::kKind] - before, 2u);
}

TEST_P(SmbSupport, OnlyTheHolderOfAShareModeWrites) {
  const Opened holder = cluster.run(a, a.fs->create_file(node("f"), writing())).value();
  const InodeId file = holder.inode.id;
  const HandleId earlier = cluster.run(a, a.fs->open(file, writing())).value().handle;
  ASSERT_TRUE(cluster.run(a, a.fs->write(earlier, 0, Buffer::copy_of("before"))));
  ASSERT_TRUE(
      cluster.run(a, a.fs->set_share_mode(holder.handle, meta::kShareWrite, meta::kShareWrite)).value());
  ASSERT_TRUE(cluster.run(a, a.fs->write(holder.handle, 6, Buffer::copy_of("after"))));
  ASSERT_TRUE(cluster.run(a, a.fs->fsync(holder.handle)));
  EXPECT_FALSE(cluster.run(a, a.fs->write(earlier, 0, Buffer::copy_of("x"))));
  EXPECT_FALSE(cluster.run(a, a.fs->allocate(earlier, {.mode = AllocateMode::zero_range, .length = 20})));
  for (SharedCluster::Client* at : {&a, &b}) {
    EXPECT_FALSE(cluster.run(*at, at->fs->open(file, {.write = true, .truncate = true})));
    const Opened other =
        cluster.run(*at, at->fs->open(file, {.write = true, .defer_share_check = true})).value();
    EXPECT_EQ(other.inode.size, 11u);
    EXPECT_FALSE(cluster.run(*at, at->fs->set_share_mode(other.handle, meta::kShareWrite, 0)).value());
    EXPECT_TRUE(cluster.run(*at, at->fs->set_share_mode(other.handle, meta::kShareRead, 0)).value());
  }
  ASSERT_TRUE(cluster.run(a, a.fs->release(holder.handle)));
  EXPECT_TRUE(cluster.run(b, b.fs->open(file, writing())));
}

INSTANTIATE_TEST_SUITE_P(Names, SmbSupport, ::testing::Values(NameSync::sync, NameSync::fast));

}  // namespace
}  // namespace claudefs::client::testing
