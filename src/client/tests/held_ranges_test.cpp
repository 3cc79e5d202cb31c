// Goal: a client that is alone in a split directory does not wait for the servers, and nobody can tell.
// Method: four shards that split at 200 entries. Client a has names=fast, and client b has not.
#include "client/tests/fake_kernel.h"
#include "client/tests/held_fixture.h"
#include "meta/names.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct HeldRangesTest : ::testing::Test {
  using Client = SharedCluster::Client;
  void SetUp() override {
    cluster.raise_level();
    NewNode made = node("d");
    made.mode = 0777;
    directory = cluster.run(b, b.fs->make_directory(made))->id;
    fill(b, "old", 600);
    cluster.world.run_for(10s);
    ASSERT_GE(splits(), 3u);
    cluster.requests_of.clear();
  }
  Task<Result<Inode>> make(Client& at, const std::string& name) {
    return at.fs->make_node({.parent = directory, .name = name, .caller = {5, 5}});
  }
  void fill(Client& at, const std::string& prefix, int count) {
    for (int i = 0; i < count; ++i) ASSERT_TRUE(cluster.run(at, make(at, prefix + std::to_string(i))));
  }
  u64 size_for(Client& at) { return cluster.run(at, at.fs->get_attributes(directory)).value().size; }
  u64 splits() const { return cluster.split.figures->splits; }
  void TearDown() override {
    EXPECT_TRUE(cluster.run(a, a.fs->sync_all()));
    EXPECT_EQ(a.fs->lease_stats().sessions_lost, 0u);
  }

  SharedCluster cluster{7,
                        {.split_at = 200,
                         .split_held_at = 200,
                         .merge_below = 20,
                         .figures = std::make_shared<meta::SplitFigures>()},
                        4};
  Client& a = cluster.add_client("a", fast());
  Client& b = cluster.add_client("b");
  InodeId directory{};
};

TEST_F(HeldRangesTest, changes_and_stat_need_few_requests) {
  cluster.requests = 0;
  for (u64 i = 0; i < 300; ++i) {
    const std::string name = fmt::format("new{}", i);
    ASSERT_TRUE(cluster.run(a, make(a, "." + name)));
    ASSERT_TRUE(cluster.run(a, a.fs->rename({directory, "." + name, directory, name})));
    ASSERT_EQ(size_for(a), 601u);
    ASSERT_TRUE(cluster.run(a, a.fs->unlink(directory, name, {})));
  }
  EXPECT_LT(cluster.requests, 60u);
  const Inode shown = cluster.run(a, a.fs->get_attributes(directory)).value();
  EXPECT_TRUE(cluster.run(b, b.fs->get_attributes(directory)).value() == shown);
}

TEST_F(HeldRangesTest, files_that_are_removed_in_the_order_of_their_ids_are_got_together) {
  ASSERT_TRUE(cluster.run(b, b.fs->stop()));
  for (int i = 0; i < 600; ++i)
    ASSERT_TRUE(cluster.run(a, a.fs->unlink(directory, fmt::format("old{}", i), {})));
  EXPECT_LT(cluster.requests_of[meta::AcquireFree::kKind], 50u);
  EXPECT_LT(cluster.requests_of[meta::Unlink::kKind], 10u);
  EXPECT_TRUE(cluster.run(a, a.fs->remove_directory(meta::kRootInode, "d", {})));
}

TEST_F(HeldRangesTest, a_client_with_an_old_map_goes_on_through_splits) {
  for (int round = 0; round < 20; ++round) {
    fill(a, fmt::format("{}.", round), 100);
    cluster.world.run_for(300ms);
  }
  EXPECT_GT(splits(), 10u);
  EXPECT_LT(cluster.requests_of[meta::Create::kKind], 100u);
  EXPECT_EQ(size_for(b), 2600u);
}

TEST_F(HeldRangesTest, new_rights_hold_in_every_range_at_once) {
  fill(a, "before", 50);
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(directory, {.mode = 0755})));
  for (int i = 0; i < 20; ++i) EXPECT_FALSE(cluster.run(a, make(a, std::to_string(i))));
  for (const u16 rights : {7, 5}) {
    ASSERT_TRUE(cluster.run(a, a.fs->set_xattr(directory, std::string(meta::kAccessAcl), list_for(5, rights),
                                               meta::XattrMode::set, {})));
    for (int i = 0; i < 20; ++i)
      EXPECT_EQ(cluster.run(a, make(a, fmt::format("{}.{}", rights, i))).has_value(), rights == 7);
  }
}

Task<void> forbid_later(SharedCluster::Client* at, InodeId directory, runtime::Duration after) {
  co_await at->node.executor().sleep(after);
  const AttributeChange change{.mode = 0755};
  const Result<Inode> done = co_await at->fs->set_attributes(directory, change).result();
  EXPECT_TRUE(done);
}

TEST_F(HeldRangesTest, no_step_is_refused_when_rights_change_while_ranges_are_loaded) {
  runtime::Scope scope(a.node.executor());
  for (int round = 0; round < 40; ++round) {
    ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(directory, {.mode = 0777})));
    scope.spawn(forbid_later(&a, directory, round * 150us));
    for (int i = 0; i < 10; ++i) (void)cluster.run(a, make(a, fmt::format("{}.{}", round, i)));
    cluster.world.run_for(1s);
    for (int i = 0; i < 10; ++i) ASSERT_FALSE(cluster.run(a, make(a, std::to_string(i))));
  }
}

TEST_F(HeldRangesTest, a_directory_that_is_too_large_is_not_listed_again_and_again) {
  Options little = fast();
  little.held_names_bytes = 15'000;
  Client& small = cluster.add_client("small", little);
  fill(small, "new", 100);
  EXPECT_LT(cluster.requests_of[meta::ReadDirectory::kKind], 8u);
  EXPECT_EQ(size_for(b), 700u);
}

TEST_F(HeldRangesTest, are_not_listed_again_after_others_have_looked) {
  fill(a, "first", 40);
  cluster.requests_of.clear();
  for (u64 round = 0; round < 10; ++round) {
    ASSERT_EQ(size_for(b), 640 + round * 4);
    ASSERT_TRUE(cluster.run(
        a, a.fs->rename({directory, fmt::format("old{}", round), directory, fmt::format("new{}", round)})));
    cluster.world.run_for(200ms);
    fill(a, fmt::format("{}.", round), 3);
    EXPECT_FALSE(cluster.run(a, make(a, fmt::format("new{}", round))));
    EXPECT_TRUE(cluster.run(a, make(a, fmt::format("old{}", round))));
  }
  EXPECT_EQ(cluster.requests_of[meta::ReadDirectory::kKind], 0u);
  EXPECT_EQ(cluster.requests_of[meta::Create::kKind], 0u);
}

TEST_F(HeldRangesTest, are_not_listed_again_after_a_rename_by_the_servers) {
  fill(a, "own", 40);
  cluster.requests_of.clear();
  for (int i = 0; i < 10; ++i) {
    const std::string one = fmt::format("own{}", i), other = fmt::format("moved{}", i);
    ASSERT_TRUE(
        cluster.run(a, a.fs->rename({directory, one, directory, other, meta::RenameMode::replace, true})));
    EXPECT_EQ(cluster.run(a, a.fs->lookup(directory, one)).value().type, FileType::character_device);
    EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, other, {})));
  }
  EXPECT_EQ(cluster.requests_of[meta::ReadFragments::kKind], 0u);
}

// As Linux does when a lookup has the directory's lock: it drops no name until the lookup is answered.
struct KernelInLookup final : FakeKernel {
  using FakeKernel::FakeKernel;
  Task<void> invalidate_name(InodeId parent, std::string name) override {
    invalidated_names.emplace_back(parent, name);
    (void)co_await client.fs->lookup(parent, std::move(name)).result();
  }
};

TEST_F(HeldRangesTest, a_lookup_does_not_hold_up_their_recall) {
  KernelInLookup kernel(a);
  fill(a, "first", 40);
  ASSERT_FALSE(cluster.run(a, a.fs->lookup(directory, "wanted")));
  ASSERT_EQ(kernel.give_name(directory, "wanted", {}), 1s);
  const runtime::Instant began = cluster.world.now();
  EXPECT_TRUE(cluster.run(b, make(b, "wanted")));
  EXPECT_LT(cluster.world.now() - began, 100ms);
}

TEST_F(HeldRangesTest, the_split_of_a_fragment_needs_no_lock_of_the_kernel) {
  KernelInLookup kernel(a);
  const u64 before = splits();
  for (int i = 0; i < 5000 && splits() == before; ++i) {
    const std::string name = std::to_string(i);
    ASSERT_FALSE(cluster.run(a, a.fs->lookup(directory, name)));
    (void)kernel.give_name(directory, name, {});
    if (meta::cookie_of(name) >> 60 == 7)
      ASSERT_TRUE(cluster.run(a, make(a, name)));  // only the last range grows
    cluster.world.run_for(10ms);
  }
  EXPECT_GT(splits(), before);
  EXPECT_EQ(kernel.invalidated_names.size(), 0u);
}

TEST_F(HeldRangesTest, clients_that_take_turns_leave_the_ranges_to_the_servers) {
  for (int round = 0; round < 60; ++round)
    for (Client* each : {&a, &b}) fill(*each, fmt::format("{}{}.", each->node.name(), round), 1);
  EXPECT_LE(cluster.requests_of[meta::ReadDirectory::kKind], splits() + 1);
  EXPECT_EQ(size_for(a), 720u);
}

}  // namespace
}  // namespace claudefs::client::testing
