// Goal: a mount sees one directory, however many fragments it has. A listing shows every name once even
// during splits and merges, size and times are those of the whole directory, and changes of another mount are
// visible at once.
// Method: two clients with leases, and directories that are split at a few entries.
#include <algorithm>
#include <set>

#include <gtest/gtest.h>

#include "client/tests/fake_kernel.h"
#include "client/tests/shared_cluster.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

meta::SplitPolicy small() {
  meta::SplitPolicy policy;
  policy.split_at = policy.split_held_at = 8;
  policy.merge_below = 5;
  policy.quiet_for = 2s;
  policy.figures = std::make_shared<meta::SplitFigures>();
  return policy;
}

class SplitTest : public ::testing::Test {
 protected:
  explicit SplitTest(const meta::SplitPolicy& policy = small()) : cluster(21, policy) {}
  using Client = SharedCluster::Client;
  InodeId create(Client& at, const std::string& name, FileType type = FileType::fifo) {
    NewNode node;
    node.parent = directory;
    node.name = name;
    node.type = type;
    node.mode = 0644;
    const auto made = type == FileType::directory ? cluster.run(at, at.fs->make_directory(std::move(node)))
                                                  : cluster.run(at, at.fs->make_node(std::move(node)));
    EXPECT_TRUE(made.has_value()) << name;
    return made ? made->id : InodeId{};
  }
  bool unlink(Client& at, const std::string& name) {
    return cluster.run(at, at.fs->unlink(directory, name, {})).has_value();
  }
  bool is_there(Client& at, const std::string& name) {
    return cluster.run(at, at.fs->lookup(directory, name)).has_value();
  }
  Inode attributes(Client& at) { return *cluster.run(at, at.fs->get_attributes(directory)); }
  void fill(Client& at, int from, int to) {
    for (int i = from; i < to; ++i) create(at, fmt::format("f{}", i));
  }
  void SetUp() override {
    NewNode node;
    node.parent = meta::kRootInode;
    node.name = "d";
    node.mode = 0755;
    directory = cluster.run(a, a.fs->make_directory(std::move(node)))->id;
  }

  SharedCluster cluster;
  Client& a = cluster.add_client("a");
  Client& b = cluster.add_client("b");
  InodeId directory{};
};

struct WideRangesTest : SplitTest {
  static meta::SplitPolicy wide() {
    meta::SplitPolicy policy = small();
    policy.split_at = policy.split_held_at = 150;
    return policy;
  }
  WideRangesTest() : SplitTest(wide()) {}
};

TEST_F(WideRangesTest, names_of_all_ranges_come_ahead_of_their_lookups) {
  fill(a, 0, 400);
  cluster.world.run_for(10s);
  Client& third = cluster.add_client("third");
  for (int i = 0; i < 400; ++i) ASSERT_TRUE(is_there(third, fmt::format("f{}", i)));  // ends a's write leases
  for (int round = 0; round < 2; ++round) {  // b trusts its leases after its next keep-alive
    ASSERT_TRUE(is_split(attributes(b)));
    cluster.world.run_for(1s);
  }
  cluster.requests = 0;
  for (int i = 0; i < 400; ++i) {
    EXPECT_TRUE(is_there(b, fmt::format("f{}", i)));
    cluster.world.run_for(10ms);
  }
  EXPECT_LT(cluster.requests, 130u);
  for (int i = 390; i < 400; ++i) {
    ASSERT_TRUE(unlink(a, fmt::format("f{}", i)));
    EXPECT_FALSE(is_there(b, fmt::format("f{}", i)));
  }
}

TEST_F(SplitTest, a_stat_after_a_change_asks_only_the_changed_fragment) {
  fill(a, 0, 60);
  cluster.world.run_for(10s);
  ASSERT_EQ(attributes(a).size, 60u);
  cluster.requests = 0;
  for (u64 i = 0; i < 20; ++i) {
    ASSERT_TRUE(unlink(a, fmt::format("f{}", i)));
    EXPECT_EQ(attributes(a).size, 59 - i);
  }
  EXPECT_LT(cluster.requests, 50u);
}

runtime::Task<void> churn(FileSystem* fs, InodeId directory, std::string name, const bool* stop) {
  const NewNode node{.parent = directory, .name = name, .type = FileType::fifo};
  while (!*stop) {
    EXPECT_TRUE(co_await fs->make_node(node));
    EXPECT_TRUE(co_await fs->unlink(directory, name, {}));
  }
}

TEST_F(WideRangesTest, a_stat_does_not_wait_each_time_for_a_pause_in_the_changes) {
  fill(a, 0, 200);
  cluster.world.run_for(10s);
  bool stop = false;
  runtime::Scope writers(a.node.executor());
  for (int i = 0; i < 8; ++i) writers.spawn(churn(a.fs.get(), directory, fmt::format("w{}", i), &stop));
  ASSERT_TRUE(is_split(attributes(b)));
  const runtime::Instant began = b.node.now();
  for (int i = 0; i < 20; ++i) EXPECT_NEAR(attributes(b).size, 204, 4);
  EXPECT_LT(b.node.now() - began, 500ms);
  stop = true;
  cluster.world.run_for(100ms);
  EXPECT_EQ(attributes(b).size, 200u);
}

meta::SplitPolicy patient_with_one() {
  meta::SplitPolicy policy = small();
  policy.split_held_at = 1000;
  return policy;
}
class HeldDirectoryTest : public SplitTest {
 protected:
  HeldDirectoryTest() : SplitTest(patient_with_one()) {}
  Client& client_that_holds() {
    cluster.raise_level();
    Options without_waiting;
    without_waiting.names = NameSync::fast;
    return cluster.add_client("alone", without_waiting);
  }
};

TEST_F(HeldDirectoryTest, is_split_when_others_come) {
  Client& alone = client_that_holds();
  fill(alone, 0, 40);
  cluster.world.run_for(5s);
  EXPECT_EQ(cluster.split.figures->splits, 0u) << "it is split though one client is alone in it";
  for (int i = 0; i < 5; ++i) {
    create(b, fmt::format("other{}", i));
    create(alone, fmt::format("own{}", i));
  }
  cluster.world.run_for(5s);
  EXPECT_GT(cluster.split.figures->splits, 0u);
}

TEST_F(HeldDirectoryTest, stays_whole_when_others_only_look) {
  Client& alone = client_that_holds();
  fill(alone, 0, 200);
  cluster.world.run_for(5s);
  EXPECT_TRUE(is_there(b, "f199"));
  create(b, "one more");
  cluster.world.run_for(5s);
  EXPECT_EQ(cluster.split.figures->splits, 0u);
}

TEST_F(SplitTest, the_names_of_a_listing_cost_no_question_and_stay_right) {
  fill(a, 0, 40);
  Client& other = cluster.add_client("other");  // takes the write leases from who has made the files
  for (int i = 0; i < 40; ++i) EXPECT_TRUE(is_there(other, fmt::format("f{}", i)));
  cluster.world.run_for(10s);
  ASSERT_GT(cluster.split.figures->splits, 2u);
  const HandleId handle = *cluster.run(b, b.fs->open_directory(directory));
  for (u64 after = 0;;) {
    const DirectoryPage page = *cluster.run(b, b.fs->read_directory(handle, after, true));
    if (page.entries.empty()) break;
    after = page.entries.back().cookie;
  }
  b.fs->release_directory(handle);
  const u64 before = cluster.requests;
  for (int i = 0; i < 40; ++i) EXPECT_TRUE(is_there(b, fmt::format("f{}", i)));
  EXPECT_LT(cluster.requests - before, 10u);
  for (int i = 0; i < 40; ++i) {
    EXPECT_TRUE(unlink(a, fmt::format("f{}", i)));
    EXPECT_FALSE(is_there(b, fmt::format("f{}", i)));
  }
}

TEST_F(SplitTest, names_and_attributes_are_those_of_one_directory) {
  for (int round = 0; round < 4; ++round) {
    fill(a, round * 15, round * 15 + 15);
    create(b, fmt::format("dir{}", round), FileType::directory);
    cluster.world.run_for(3s);
    for (Client* client : {&a, &b}) {
      const Inode now = attributes(*client);
      EXPECT_EQ(now.size, static_cast<u64>(16 * (round + 1)));
      EXPECT_EQ(now.nlink, static_cast<u32>(2 + round + 1));
    }
    for (int i = 0; i < round * 15 + 15; ++i) EXPECT_TRUE(is_there(b, fmt::format("f{}", i)));
  }
  EXPECT_GT(cluster.split.figures->splits, 2u);
  // Each client sees at once which names the other adds and removes.
  EXPECT_FALSE(is_there(b, "new"));
  const meta::Time before = attributes(b).modified;
  create(a, "new");
  EXPECT_TRUE(is_there(b, "new"));
  EXPECT_LT(before, attributes(b).modified);
  EXPECT_TRUE(unlink(b, "new"));
  EXPECT_FALSE(is_there(a, "new"));
}

TEST_F(SplitTest, what_is_known_under_leases_sends_nothing) {
  fill(a, 0, 40);
  cluster.world.run_for(3s);
  (void)attributes(b);
  for (int i = 0; i < 40; ++i) EXPECT_TRUE(is_there(b, fmt::format("f{}", i)));
  (void)attributes(b);
  const u64 before = cluster.requests;
  (void)attributes(b);
  for (int i = 0; i < 40; ++i) EXPECT_TRUE(is_there(b, fmt::format("f{}", i)));
  EXPECT_EQ(cluster.requests, before);
}

TEST_F(SplitTest, a_kernel_keeps_names_as_long_as_the_lease_of_their_fragment) {
  fill(a, 0, 40);
  cluster.world.run_for(6s);
  FakeKernel kernel(b);
  const auto give = [&](int number) {
    const auto found = cluster.run(b, b.fs->lookup(directory, fmt::format("f{}", number)));
    return found ? kernel.give_name(directory, fmt::format("f{}", number), found->id) : 0s;
  };
  for (int i = 0; i < 40; ++i) (void)give(i);  // the client learns in which fragments the names are
  for (int i = 0; i < 40; ++i) EXPECT_GT(give(i), 0s) << i;
  EXPECT_FALSE(is_there(b, "new"));
  EXPECT_GT(kernel.give_name(directory, "new", InodeId{}), 0s);
  // Gives the kernel only answers that the client's own cache confirms.
  EXPECT_EQ(kernel.give_name(directory, "new", directory), 0s);
  EXPECT_EQ(kernel.give_name(directory, "never asked for", InodeId{}), 0s);
  EXPECT_TRUE(kernel.invalidated_names.empty());

  create(a, "new");
  const auto& forgotten = kernel.invalidated_names;
  EXPECT_EQ(std::ranges::count(forgotten, std::pair(directory, std::string("new"))), 1);
  EXPECT_LT(forgotten.size(), 20u);  // names in other fragments stay valid
  for (const auto& [parent, name] : forgotten) EXPECT_EQ(parent, directory) << name;
  EXPECT_TRUE(is_there(b, "new"));
  const InodeId made = cluster.run(b, b.fs->lookup(directory, "new"))->id;
  EXPECT_EQ(kernel.give_name(directory, "new", made), 0s);  // others change this place too often for a lease
  cluster.world.run_for(6s);
  EXPECT_GT(kernel.give_name(directory, "new", made), 0s);
  kernel.invalidated_names.clear();
  EXPECT_TRUE(unlink(a, "new"));
  EXPECT_EQ(std::ranges::count(forgotten, std::pair(directory, std::string("new"))), 1);
}

TEST_F(SplitTest, a_kernel_keeps_attributes_as_long_as_all_leases_that_they_are_made_of) {
  fill(a, 0, 40);
  cluster.world.run_for(3s);
  FakeKernel kernel(b);
  const Inode inode = attributes(a);
  EXPECT_EQ(kernel.cache.give_attributes(inode), 0s);
  EXPECT_EQ(attributes(b).size, 40u);
  EXPECT_GT(kernel.cache.give_attributes(inode), 0s);
  int told = 0;
  for (int i = 0; i < 12; ++i) {
    create(a, fmt::format("new{}", i));  // goes to one fragment, or to the directory's own range
    EXPECT_EQ(kernel.invalidated_attributes,
              std::vector<InodeId>(static_cast<std::size_t>(++told), directory));
    EXPECT_EQ(kernel.cache.give_attributes(inode), 0s);
    const u64 before = cluster.requests;
    EXPECT_EQ(attributes(b).size, 41u + static_cast<u64>(i));
    EXPECT_LE(cluster.requests - before, 3u);  // asks only for what was changed
    EXPECT_GT(kernel.cache.give_attributes(inode), 0s);
  }
  // This changes all fragments, but the kernel gets only one notice.
  AttributeChange change;
  change.mode = 0700;
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(directory, change)).has_value());
  EXPECT_EQ(kernel.invalidated_attributes.size(), static_cast<std::size_t>(++told));
  EXPECT_EQ(attributes(b).mode, 0700);
}

TEST_F(SplitTest, times_that_are_set_are_those_of_the_whole) {
  fill(a, 0, 40);
  cluster.world.run_for(3s);
  (void)attributes(a);
  AttributeChange change;
  change.modified = meta::Time{1000, 7};
  change.mode = 0700;
  const auto changed = cluster.run(a, a.fs->set_attributes(directory, change));
  ASSERT_TRUE(changed.has_value());
  EXPECT_EQ(changed->modified, (meta::Time{1000, 7}));
  EXPECT_EQ(changed->size, 40u);
  EXPECT_EQ(attributes(b).modified, (meta::Time{1000, 7}));
  EXPECT_EQ(attributes(b).mode, 0700);
}

TEST_F(SplitTest, a_listing_goes_on_through_splits_and_merges) {
  fill(a, 0, 30);
  for (const bool grows : {true, false, true}) {
    const HandleId handle = *cluster.run(b, b.fs->open_directory(directory, {}));
    std::multiset<std::string> seen;
    u64 cookie = 0;
    for (int step = 0;; ++step) {
      const auto page = cluster.run(b, b.fs->read_directory(handle, cookie, step % 2 == 0));
      ASSERT_TRUE(page.has_value());
      if (page->entries.empty()) break;
      EXPECT_EQ(page->parent, meta::kRootInode);
      // Takes one entry at a time, like a program that looks at each.
      seen.insert(page->entries.front().name);
      EXPECT_LT(cookie, page->entries.front().cookie);
      cookie = page->entries.front().cookie;
      for (int i = 0; i < 3; ++i) {
        const std::string name = fmt::format("x{}", 3 * step + i);
        if (grows)
          create(a, name);
        else
          unlink(a, name);
      }
      cluster.world.run_for(500ms);
    }
    b.fs->release_directory(handle);
    for (int i = 0; i < 30; ++i) EXPECT_EQ(seen.count(fmt::format("f{}", i)), 1u) << i;
    for (const std::string& name : seen) EXPECT_EQ(seen.count(name), 1u) << name;
  }
  EXPECT_GT(cluster.split.figures->splits, 5u);
}

TEST_F(SplitTest, renames_links_and_removal) {
  fill(a, 0, 40);
  cluster.world.run_for(3s);
  for (int i = 0; i < 40; i += 2) {
    RenameRequest rename;
    rename.old_parent = rename.new_parent = directory;
    rename.old_name = fmt::format("f{}", i);
    rename.new_name = fmt::format("g{}", i);
    EXPECT_TRUE(cluster.run(i % 4 == 0 ? a : b, (i % 4 == 0 ? a : b).fs->rename(rename)).has_value());
  }
  for (int i = 0; i < 40; ++i) {
    EXPECT_EQ(is_there(b, fmt::format("f{}", i)), i % 2 == 1);
    EXPECT_EQ(is_there(a, fmt::format("g{}", i)), i % 2 == 0);
  }
  const Inode one = *cluster.run(a, a.fs->lookup(directory, "f1"));
  EXPECT_EQ(cluster.run(b, b.fs->link(one.id, directory, "again", {}))->nlink, 2u);
  EXPECT_EQ(cluster.run(a, a.fs->remove_directory(meta::kRootInode, "d", {})).error().code, Errc::not_empty);
  for (int i = 0; i < 40; ++i) EXPECT_TRUE(unlink(a, fmt::format("{}{}", i % 2 == 0 ? "g" : "f", i)));
  EXPECT_TRUE(unlink(b, "again"));
  EXPECT_EQ(attributes(b).size, 0u);
  EXPECT_TRUE(cluster.run(b, b.fs->remove_directory(meta::kRootInode, "d", {})).has_value());
  EXPECT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, "d")).has_value());
}

}  // namespace
}  // namespace claudefs::client::testing
