// Goal: a program that walks a tree seldom waits, and never sees anything old for that. Other clients keep
// what they hold. Method: one client of a simulated cluster makes the tree, and another one walks it.
#include "client/tests/held_fixture.h"
#include "meta/get_files.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct DirectoriesAheadTest : HeldInodesTest {
  using Client = SharedCluster::Client;
  using Entries = std::vector<DirectoryEntry>;
  static constexpr std::size_t kDirectories = 40, kFiles = 3;

  // A client makes directories with files. It holds none of them afterwards.
  DirectoriesAheadTest() {
    Client& maker = cluster.add_client("maker");
    for (std::size_t i = 0; i < kDirectories; ++i) {
      const InodeId directory =
          cluster.run(maker, maker.fs->make_directory(node(std::to_string(i * 7 % 41))))->id;
      for (std::size_t k = 0; k < kFiles; ++k) write_file(maker, directory, std::to_string(k), "text");
    }
    (void)cluster.run(maker, maker.fs->stop());
    for (Client* at : {&a, &b}) (void)cluster.run(*at, at->fs->get_attributes(meta::kRootInode));
    cluster.world.run_for(1s);  // they trust their leases after the next keep-alive
  }
  template <class T>
  T call(Client& at, Task<Result<T>> task) {
    const auto before = cluster.world.now();
    Result<T> out = cluster.run(at, std::move(task));
    waits += cluster.world.now() != before ? 1 : 0;
    cluster.world.run_for(10ms);  // the program works with it
    return std::move(out).value();
  }
  Entries list(Client& at, InodeId directory) {
    const HandleId handle = cluster.run(at, at.fs->open_directory(directory)).value();
    DirectoryPage page = call(at, at.fs->read_directory(handle, 0, true));
    at.fs->release_directory(handle);
    return std::move(page.entries);
  }
  void walk(std::span<const DirectoryEntry> directories) {
    for (const DirectoryEntry& directory : directories) EXPECT_EQ(list(b, directory.inode).size(), kFiles);
  }
  u64& listings() { return cluster.requests_of[meta::ReadDirectory::kKind]; }

  unsigned waits = 0;  // calls that took time
};

TEST_F(DirectoriesAheadTest, a_walk_waits_only_at_its_beginning_and_asks_no_more) {
  walk(list(b, meta::kRootInode));
  EXPECT_LE(waits, 6u);
  EXPECT_EQ(listings(), 1 + kDirectories);
  EXPECT_EQ(cluster.requests_of[meta::GetFiles::kKind], 0u);
}

TEST_F(DirectoriesAheadTest, so_does_one_that_sorts_the_names) {
  Entries directories = list(b, meta::kRootInode);
  std::ranges::sort(directories, {}, &DirectoryEntry::name);
  walk(directories);
  EXPECT_LE(waits, 6u);
}

TEST_F(DirectoriesAheadTest, a_walk_that_reads_gets_the_files_too) {
  for (const DirectoryEntry& directory : list(b, meta::kRootInode))
    for (const DirectoryEntry& file : list(b, directory.inode)) {
      const HandleId handle = call(b, b.fs->open(file.inode, reading())).handle;
      EXPECT_EQ(call(b, b.fs->read(handle, 0, 100)).pieces.at(0).text(), "text");
      EXPECT_TRUE(cluster.run(b, b.fs->release(handle)).has_value());
    }
  EXPECT_LE(waits, 16u);
}

TEST_F(DirectoriesAheadTest, a_walk_that_asks_for_xattrs_gets_these_too) {
  for (const DirectoryEntry& directory : list(b, meta::kRootInode))
    for (const DirectoryEntry& file : list(b, directory.inode))
      EXPECT_TRUE(call(b, b.fs->list_xattrs(file.inode, {})).empty());
  EXPECT_LE(waits, 16u);
}

TEST_F(DirectoriesAheadTest, a_person_who_looks_around_causes_nothing) {
  for (const DirectoryEntry& directory : list(b, meta::kRootInode)) {
    listings() = 0;
    list(b, directory.inode);
    cluster.world.run_for(2s);
    EXPECT_EQ(listings(), 1u);
  }
}

TEST_F(DirectoriesAheadTest, a_change_after_the_guess_is_seen) {
  const Entries directories = list(b, meta::kRootInode);
  walk(std::span(directories).first(10));
  ASSERT_GT(listings(), 12u);
  write_file(a, directories[10].inode, "new", "");
  write_file(b, directories[11].inode, "new", "");
  EXPECT_EQ(list(b, directories[10].inode).size(), kFiles + 1);
  EXPECT_EQ(list(b, directories[11].inode).size(), kFiles + 1);
}

TEST_F(DirectoriesAheadTest, a_guess_that_a_change_has_overtaken_counts_for_nothing) {
  const Entries directories = list(b, meta::kRootInode);
  cluster.answers_after[meta::ReadDirectory::kKind] = 300ms;
  walk(std::span(directories).first(2));
  // The third listing starts the guesses, and a second program makes files while they are on their way.
  runtime::Scope scope(b.node.executor());
  const HandleId third = cluster.run(b, b.fs->open_directory(directories[2].inode)).value();
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    (void)co_await fs->read_directory(handle, 0, true).result();
  }(b.fs.get(), third));
  cluster.world.run_for(10ms);
  ASSERT_GT(listings(), 4u);
  for (const DirectoryEntry& directory : directories) write_file(b, directory.inode, "new", "");
  cluster.world.run_for(500ms);
  for (const DirectoryEntry& directory : directories) EXPECT_EQ(list(b, directory.inode).size(), kFiles + 1);
}

TEST_F(DirectoriesAheadTest, a_guess_leaves_directories_to_their_holder) {
  const Entries directories = list(b, meta::kRootInode);
  for (const DirectoryEntry& directory : std::span(directories).subspan(10))
    for (const char* name : {"x", "y", "z"}) write_file(a, directory.inode, name, "");
  const u64 recalls = a.fs->lease_stats().recalls;
  walk(std::span(directories).first(10));
  EXPECT_EQ(a.fs->lease_stats().recalls, recalls);
}

// chmod -R changes a directory, and then lists it.
TEST_F(DirectoriesAheadTest, a_listing_does_not_wait_for_the_change_of_its_directory) {
  const Entries directories = list(a, meta::kRootInode);
  const std::size_t log = cluster.log.size();
  AttributeChange change;
  change.mode = 0700;
  for (const DirectoryEntry& directory : directories) {
    EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(directory.inode, change)).has_value());
    const Entries files = list(a, directory.inode);
    ASSERT_EQ(files.size(), kFiles);
    for (const DirectoryEntry& file : files) EXPECT_EQ(file.attributes.value_or(Inode{}).size, 4u);
  }
  EXPECT_LT(cluster.log.size() - log, kDirectories / 2);
}

}  // namespace
}  // namespace claudefs::client::testing
