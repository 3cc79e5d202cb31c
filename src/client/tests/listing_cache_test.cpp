// Goal: a directory that is listed again costs no question, and the listing is never old for that.
// Method: two clients of a simulated cluster list and change one directory.
#include <set>

#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct ListingCacheTest : LeasesTest {
  using Client = SharedCluster::Client;
  using NameSet = std::set<std::string>;
  ListingCacheTest() {
    size_of(a, directory);
    size_of(a, inner);
    cluster.world.run_for(1s);  // a trusts its leases after its next keep-alive
  }
  InodeId make(Client& at, InodeId parent, const std::string& name) {
    NewNode made = node(name);
    made.parent = parent;
    made.mode = 0755;
    return cluster.run(at, at.fs->make_directory(made))->id;
  }
  void chmod(Client& at, InodeId inode, u16 mode) {
    AttributeChange change;
    change.mode = mode;
    EXPECT_TRUE(cluster.run(at, at.fs->set_attributes(inode, change)).has_value());
  }
  Result<DirectoryPage> list(InodeId which, const Caller& caller = {}) {
    const HandleId handle = *cluster.run(a, a.fs->open_directory(which, caller));
    Result<DirectoryPage> page = cluster.run(a, a.fs->read_directory(handle, 0, true));
    a.fs->release_directory(handle);
    return page;
  }
  NameSet names() {
    const DirectoryPage page = *list(directory);
    NameSet out;
    for (const DirectoryEntry& entry : page.entries) out.insert(entry.name);
    return out;
  }

  const InodeId directory = make(b, meta::kRootInode, "d");
  const InodeId inner = make(b, directory, "inner");
};

TEST_F(ListingCacheTest, only_the_first_listing_asks) {
  cluster.requests = 0;
  for (int i = 0; i < 3; ++i) EXPECT_EQ(names(), NameSet{"inner"});
  EXPECT_EQ(cluster.requests, 1u);
}

TEST_F(ListingCacheTest, changes_are_seen_at_once_whoever_makes_them) {
  u16 mode = 0700;
  for (Client* at : {&a, &b}) {
    EXPECT_EQ(names(), NameSet{"inner"});
    make(*at, directory, "new");
    EXPECT_EQ(names(), (NameSet{"inner", "new"}));
    ASSERT_TRUE(cluster.run(*at, at->fs->remove_directory(directory, "new", {})).has_value());
    EXPECT_EQ(names(), NameSet{"inner"});
    chmod(*at, inner, ++mode);
    EXPECT_EQ(list(directory)->entries.front().attributes.value_or(Inode{}).mode, mode);
  }
}

TEST_F(ListingCacheTest, an_open_listing_shows_no_attributes_for_a_name_that_has_gone) {
  make(b, directory, "second");
  for (Client* at : {&a, &b}) {
    const HandleId handle = *cluster.run(a, a.fs->open_directory(directory));
    const u64 first = cluster.run(a, a.fs->read_directory(handle, 0, true))->entries.front().cookie;
    const auto last = [&] {
      return cluster.run(a, a.fs->read_directory(handle, first, true))->entries.at(0);
    };
    EXPECT_TRUE(last().attributes.has_value());
    RenameRequest rename;
    rename.old_parent = rename.new_parent = directory;
    rename.old_name = last().name;
    rename.new_name = rename.old_name + "x";
    ASSERT_TRUE(cluster.run(*at, at->fs->rename(rename)).has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->lookup(directory, rename.new_name)).has_value());
    EXPECT_FALSE(last().attributes.has_value());
    a.fs->release_directory(handle);
  }
}

TEST_F(ListingCacheTest, each_user_needs_the_right_to_read) {
  const Caller user{4711, 4711, {}};
  EXPECT_TRUE(list(directory, user).has_value());
  chmod(a, directory, 0700);
  EXPECT_FALSE(list(directory, user).has_value());
  EXPECT_TRUE(list(directory).has_value());
  EXPECT_FALSE(list(directory, user).has_value());
}

TEST_F(ListingCacheTest, both_directories_of_an_exchange_show_their_new_parents) {
  const InodeId outer = make(b, meta::kRootInode, "outer");
  EXPECT_EQ(list(outer)->parent, meta::kRootInode);
  EXPECT_EQ(list(inner)->parent, directory);
  RenameRequest rename;
  rename.old_parent = meta::kRootInode;
  rename.old_name = "outer";
  rename.new_parent = directory;
  rename.new_name = "inner";
  rename.mode = meta::RenameMode::exchange;
  ASSERT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(inner))->parent, meta::kRootInode);
  EXPECT_EQ(list(inner)->parent, meta::kRootInode);
  EXPECT_EQ(list(outer)->parent, directory);
}

}  // namespace
}  // namespace claudefs::client::testing
