// Goal: a program that looks up many names in a directory causes few questions, and never sees anything old
// for that. Method: one client of a simulated cluster makes the files, and another one looks for them.
#include "client/detail/leases/known_names.h"
#include "client/detail/leases/lease_cache.h"
#include "client/detail/prefetch/scan_detector.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct NamesAheadTest : LeasesTest {
  void make(SharedCluster::Client& at, const std::string& name) {
    NewNode file = node(name);
    file.parent = directory;
    const HandleId handle = cluster.run(at, at.fs->create_file(file, writing()))->handle;
    EXPECT_TRUE(cluster.run(at, at.fs->release(handle)).has_value());
  }
  // Client b makes files with the names 0, 1, 2 and so on. Client a has walked to their directory.
  void fill(int count, u16 mode = 0755) {
    NewNode made = node("d");
    made.mode = mode;
    directory = cluster.run(b, b.fs->make_directory(made))->id;
    for (int i = 0; i < count; ++i) make(b, std::to_string(i));
    cluster.world.run_for(1s);
    for (int i = 0; i < count; ++i) {  // b gives its write leases back
      const InodeId file = cluster.run(third, third.fs->lookup(directory, std::to_string(i)))->id;
      size_of(third, file);
    }
    size_of(a, directory);
    cluster.world.run_for(1s);  // a trusts its lease after its next keep-alive
  }
  static constexpr int kLarge = 4200;       // more than one answer holds
  static constexpr int kDue = kLarge / 32;  // lookups before it is listed
  bool has(const std::string& name, const Caller& caller = {}) {
    const Result<Inode> found = cluster.run(a, a.fs->lookup(directory, name, caller));
    if (!found) EXPECT_EQ(found.error().code, Errc::not_found) << name;
    cluster.world.run_for(10ms);  // the program works with it
    return found.has_value();
  }
  u64 requests_to_find(int from, int to, const Caller& caller = {}) {
    const u64 before = cluster.requests;
    for (int i = from; i < to; ++i) EXPECT_TRUE(has(std::to_string(i), caller)) << i;
    return cluster.requests - before;
  }

  SharedCluster::Client& third = cluster.add_client("third");
  InodeId directory{};
};

TEST_F(NamesAheadTest, a_few_names_are_asked_for_and_the_rest_comes_at_once) {
  fill(200);
  EXPECT_EQ(requests_to_find(0, 5), 5u);
  EXPECT_EQ(requests_to_find(5, 200), 2u);
}

TEST_F(NamesAheadTest, names_that_are_not_there_cost_no_question_each) {
  fill(10);
  const u64 before = cluster.requests;
  for (int i = 0; i < 100; ++i) EXPECT_FALSE(has(fmt::format("{}.h", i)));
  EXPECT_EQ(cluster.requests - before, 3u);
}

TEST_F(NamesAheadTest, changes_after_the_listing_are_seen_at_once_whoever_makes_them) {
  fill(10);
  for (SharedCluster::Client* at : {&a, &b}) {
    const std::string name = at == &a ? "0" : "1";
    for (int i = 0; i < 3; ++i) EXPECT_FALSE(has(fmt::format("{}.h", i)));
    make(*at, "new" + name);
    EXPECT_TRUE(has("new" + name));
    ASSERT_TRUE(cluster.run(*at, at->fs->unlink(directory, name, {})).has_value());
    EXPECT_FALSE(has(name));
  }
}

TEST_F(NamesAheadTest, a_listing_that_a_new_name_has_overtaken_counts_for_nothing) {
  fill(10);
  EXPECT_TRUE(has("0"));
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(directory, "1")).has_value());
  cluster.next_answer_after = 100ms;
  cluster.world.run_for(10ms);
  ASSERT_EQ(cluster.next_answer_after, 0ms) << "nothing is listed";
  make(a, "new");
  cluster.world.run_for(200ms);
  EXPECT_TRUE(has("new"));
}

TEST_F(NamesAheadTest, a_large_directory_comes_page_by_page) {
  fill(kLarge);
  const u64 before = cluster.requests;
  for (int i = 0; i < kDue; ++i) EXPECT_FALSE(has(fmt::format("{}.h", i)));
  EXPECT_EQ(cluster.requests - before, u64{kDue}) << "pages do not help with absent names";
  EXPECT_EQ(requests_to_find(0, kDue - 1), kDue - 1u);
  EXPECT_LE(requests_to_find(kDue - 1, kLarge), 10u);
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(directory, "4000", {})).has_value());
  EXPECT_FALSE(has("4000"));
}

TEST_F(NamesAheadTest, a_page_that_a_rename_has_overtaken_counts_for_nothing) {
  fill(kLarge);
  const HandleId listing = *cluster.run(third, third.fs->open_directory(directory, {}));
  RenameRequest rename;
  rename.old_parent = rename.new_parent = directory;
  rename.old_name = cluster.run(third, third.fs->read_directory(listing, 0, false))->entries.front().name;
  rename.new_name = "new";
  requests_to_find(1, kDue);
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(directory, "0")).has_value());
  cluster.next_answer_after = 100ms;
  cluster.world.run_for(10ms);
  ASSERT_EQ(cluster.next_answer_after, 0ms) << "nothing is listed";
  ASSERT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  const u64 before = cluster.requests;
  cluster.world.run_for(200ms);
  EXPECT_EQ(cluster.requests, before) << "the listing goes on";
  EXPECT_FALSE(has(rename.old_name));
}

TEST_F(NamesAheadTest, a_listing_answers_for_absent_names_until_one_is_made) {
  fill(10);
  const HandleId listing = *cluster.run(a, a.fs->open_directory(directory, {}));
  ASSERT_EQ(cluster.run(a, a.fs->read_directory(listing, 0, true))->entries.size(), 10u);
  const u64 before = cluster.requests;
  for (int i = 0; i < 10; ++i) EXPECT_FALSE(has(fmt::format("{}.h", i)));
  EXPECT_EQ(cluster.requests, before);
  make(b, "1.h");
  EXPECT_TRUE(has("1.h"));
}

TEST_F(NamesAheadTest, statahead_answers_a_later_listing) {
  fill(10);
  requests_to_find(0, 10);
  const u64 before = cluster.requests;
  const HandleId listing = *cluster.run(a, a.fs->open_directory(directory, {}));
  EXPECT_EQ(cluster.run(a, a.fs->read_directory(listing, 0, true))->entries.size(), 10u);
  EXPECT_EQ(cluster.requests, before);
}

TEST(LookupLocality, beyond_the_cache_only_lookups_that_stay_in_a_fragment_count) {
  const auto counted = [](u64 entries, u64 run_length) {
    sim::World world(1);
    ScanDetector scans(world.add_node("client"));
    u64 count = 0;
    for (u64 i = 0; i < 1000; ++i)
      for (const u64 directory : {1u, 2u})
        count +=
            scans.counts_lookup(InodeId{directory}, InodeId{100 * directory + i / run_length % 64}, entries);
    return count;
  };
  EXPECT_EQ(counted(kMaxLeases, 1), 2000u);
  EXPECT_EQ(counted(5 * kMaxLeases, 1), 0u);
  EXPECT_EQ(counted(5 * kMaxLeases, 100), 1980u);
}

TEST(KnownNames, keeps_all_names_of_a_listing) {
  constexpr u32 kNames = 60'000;
  KnownNames names;
  names.expect(kNames);
  for (u32 i = 1; i <= kNames; ++i) names.set(std::to_string(i), InodeId{i});
  EXPECT_EQ(names.find("1"), InodeId{1});
}

TEST_F(NamesAheadTest, a_directory_that_may_not_be_read_is_tried_once) {
  fill(10, 0711);
  Caller user;
  user.uid = user.gid = 4711;
  EXPECT_EQ(requests_to_find(0, 10, user), 11u);
}

}  // namespace
}  // namespace claudefs::client::testing
