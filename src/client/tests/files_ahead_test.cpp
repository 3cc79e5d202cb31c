// Goal: a program that goes through a directory causes few questions, and never sees anything old for
// that. One that picks files here and there causes no work for others. Method: one client of a simulated
// cluster makes the files, and another one reads them.
#include <algorithm>

#include "client/tests/leases_fixture.h"
#include "meta/bulk_recall.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct FilesAheadTest : LeasesTest {
  static std::string content_for(const std::string& name, std::size_t size) {
    std::string out;
    while (out.size() < size) out += fmt::format("{} {}\n", name, out.size());
    return out;
  }
  // Client b makes so many files. Returns them in that order.
  std::vector<DirectoryEntry> fill(InodeId directory, const std::string& name, int count, std::size_t size) {
    std::vector<DirectoryEntry> files;
    for (int i = 0; i < count; ++i) {
      NewNode file = node(fmt::format("{}{}", name, i));
      file.parent = directory;
      const Opened made = *cluster.run(b, b.fs->create_file(file, writing()));
      EXPECT_TRUE(write(b, made.handle, 0, content_for(file.name, size)).has_value());
      EXPECT_TRUE(cluster.run(b, b.fs->release(made.handle)).has_value());
      files.emplace_back().name = file.name;
      files.back().inode = made.inode.id;
    }
    a.chunks->chunks_of = b.chunks.get();
    return files;
  }
  // Client a knows these files by their names alone.
  std::vector<DirectoryEntry> not_listed(int count, std::size_t size) {
    std::vector<DirectoryEntry> files = fill(meta::kRootInode, "f", count, size);
    for (const DirectoryEntry& file : files) size_of(a, file.inode);
    return files;
  }
  // Client b makes a directory with so many files. Client a lists it.
  std::vector<DirectoryEntry> only_listed(const std::string& name, int count, std::size_t size) {
    const InodeId directory = cluster.run(b, b.fs->make_directory(node(name)))->id;
    fill(directory, name, count, size);
    const HandleId handle = *cluster.run(a, a.fs->open_directory(directory));
    std::vector<DirectoryEntry> entries = cluster.run(a, a.fs->read_directory(handle, 0, true))->entries;
    a.fs->release_directory(handle);
    return entries;
  }
  std::vector<DirectoryEntry> listed(const std::string& name, int count, std::size_t size) {
    std::vector<DirectoryEntry> entries = only_listed(name, count, size);
    for (const DirectoryEntry& entry : entries) size_of(a, entry.inode);  // as a program's stat would
    return entries;
  }
  std::string content_of(InodeId file) {
    const HandleId handle = open(a, file, reading());
    const std::string out = read(a, handle);
    EXPECT_TRUE(cluster.run(a, a.fs->release(handle)).has_value());
    cluster.world.run_for(10ms);  // the program works with it
    return out;
  }
  u64 requests_to_read(const std::vector<DirectoryEntry>& files, std::size_t size) {
    const u64 before = cluster.requests;
    for (const DirectoryEntry& file : files) EXPECT_EQ(content_of(file.inode), content_for(file.name, size));
    return cluster.requests - before;
  }
  std::vector<std::string> xattrs_of(InodeId inode) { return *cluster.run(a, a.fs->list_xattrs(inode, {})); }
  void label(SharedCluster::Client& at, InodeId inode) {
    auto set = at.fs->set_xattr(inode, "security.label", Buffer::copy_of("x"), meta::XattrMode::set, {});
    EXPECT_TRUE(cluster.run(at, std::move(set)).has_value());
  }
  Errc label_of(InodeId inode) {
    const Result<Buffer> got = cluster.run(a, a.fs->get_xattr(inode, "security.label", {}));
    return got ? Errc::ok : got.error().code;
  }
};

TEST_F(FilesAheadTest, who_reads_in_the_order_of_the_listing_asks_seldom) {
  EXPECT_LT(requests_to_read(listed("d", 200, 100), 100), 25u);
}

TEST_F(FilesAheadTest, so_does_who_reads_in_the_order_of_inodes) {
  std::vector<DirectoryEntry> files = listed("d", 200, 100);
  std::ranges::sort(files, {}, &DirectoryEntry::inode);
  EXPECT_LT(requests_to_read(files, 100), 25u);
}

TEST_F(FilesAheadTest, so_does_who_sorts_the_names_of_several_pages) {
  const InodeId directory = cluster.run(b, b.fs->make_directory(node("d")))->id;
  const u32 count = meta::ReadDirectory().entries_max * 2 + 100;
  for (u32 i = 0; i < count; ++i) fill(directory, fmt::format("{:05}", i * 7919 % 10007), 1, 100);
  const HandleId handle = *cluster.run(a, a.fs->open_directory(directory));
  std::vector<DirectoryEntry> files;
  while (files.size() < count) {
    const auto page =
        cluster.run(a, a.fs->read_directory(handle, files.empty() ? 0 : files.back().cookie, true));
    ASSERT_FALSE(page->entries.empty());
    files.insert(files.end(), page->entries.begin(), page->entries.end());
  }
  std::ranges::sort(files, {}, &DirectoryEntry::name);
  files.resize(300);
  for (const DirectoryEntry& file : files) size_of(a, file.inode);
  EXPECT_LT(requests_to_read(files, 100), 75u);
}

TEST_F(FilesAheadTest, so_does_who_reads_in_the_order_of_creation_and_lists_nothing) {
  EXPECT_LT(requests_to_read(not_listed(200, 100), 100), 25u);
}

TEST_F(FilesAheadTest, a_file_that_was_guessed_and_changes_is_read_as_it_is_now) {
  const std::vector<DirectoryEntry> files = not_listed(20, 20'000);
  requests_to_read({files.begin(), files.begin() + 3}, 20'000);
  ASSERT_EQ(a.chunks->stats().chunks_read, 3u + 4);
  EXPECT_TRUE(write(b, open(b, files[3].inode, writing()), 0, content_for("new", 20'000)).has_value());
  EXPECT_EQ(content_of(files[3].inode), content_for("new", 20'000));
}

TEST_F(FilesAheadTest, the_attributes_of_files_that_another_client_holds_come_in_few_rounds) {
  // Only an older client leaves the listing without attributes.
  b.pushes.intercept(meta::RecallIdle::kMethod,
                     [](const net::MethodTable::Handler&, net::Request) -> Task<Result<net::Reply>> {
                       co_return fail(Errc::unsupported);
                     });
  const std::vector<DirectoryEntry> files = only_listed("d", 200, 100);
  cluster.world.run_for(1s);  // the first keep-alive of a is a request, too
  std::vector<u64> rounds;
  for (const DirectoryEntry& file : files) {
    ASSERT_FALSE(file.attributes);
    const u64 before = cluster.requests;
    EXPECT_EQ(size_of(a, file.inode), content_for(file.name, 100).size());
    if (cluster.requests != before) rounds.push_back(cluster.requests - before);
  }
  EXPECT_EQ(rounds, (std::vector<u64>{1, 2, 4, 8, 16, 32, 64, 73}));
}

TEST_F(FilesAheadTest, so_do_their_labels_for_which_ls_asks) {
  u64 requests = 0;
  for (const DirectoryEntry& file : only_listed("d", 200, 100)) {
    size_of(a, file.inode);
    const u64 before = cluster.requests;
    EXPECT_EQ(label_of(file.inode), Errc::no_data);
    requests += cluster.requests - before;
  }
  EXPECT_LE(requests, 2u * 8);
}

TEST_F(FilesAheadTest, attributes_that_came_ahead_show_writes_before_and_after) {
  const std::vector<DirectoryEntry> files = only_listed("d", 10, 100);
  ASSERT_TRUE(write(b, open(b, files[4].inode, writing()), 999, "x"));
  for (int i = 0; i < 4; ++i) size_of(a, files[i].inode);
  ASSERT_TRUE(write(b, open(b, files[5].inode, writing()), 1999, "x"));
  EXPECT_EQ(size_of(a, files[4].inode), 1000u);
  EXPECT_EQ(size_of(a, files[5].inode), 2000u);
}

// As in the second pass over a data set that is larger than the kernel's cache.
TEST_F(FilesAheadTest, files_that_the_kernel_has_lost_come_ahead_again_without_a_question) {
  const std::vector<DirectoryEntry> files = not_listed(40, 20'000);
  requests_to_read(files, 20'000);
  cluster.world.run_for(6s);  // the access times are told
  const u64 before = a.chunks->stats().chunks_read;
  const u64 asked = cluster.requests;
  requests_to_read({files.begin(), files.begin() + 4}, 20'000);
  EXPECT_GE(a.chunks->stats().chunks_read - before, 4u + 3);
  EXPECT_EQ(cluster.requests, asked);
}

TEST_F(FilesAheadTest, chunks_come_ahead_but_not_far) {
  const std::vector<DirectoryEntry> files = listed("d", 100, 20'000);
  requests_to_read({files.begin(), files.begin() + 3}, 20'000);
  const u64 ahead = a.chunks->stats().chunks_read - 3;
  EXPECT_GE(ahead, 4u);
  EXPECT_LE(ahead, 8u);
}

TEST_F(FilesAheadTest, who_picks_files_from_many_directories_gets_only_these) {
  std::vector<std::vector<DirectoryEntry>> directories;
  for (const char* name : {"d", "e", "f"}) directories.push_back(listed(name, 20, 20'000));
  for (std::size_t i = 0; i < 10; ++i)
    for (const auto& files : directories) requests_to_read({files[i * 7 % 20]}, 20'000);
  EXPECT_EQ(a.chunks->stats().chunks_read, 30u);
}

TEST_F(FilesAheadTest, programs_that_each_go_through_a_directory_ask_seldom) {
  std::vector<std::vector<DirectoryEntry>> directories;
  for (const char* name : {"d", "e", "f"}) directories.push_back(listed(name, 70, 100));
  std::ranges::sort(directories[1], {}, &DirectoryEntry::inode);
  std::ranges::sort(directories[2], {}, &DirectoryEntry::name);
  u64 requests = 0;
  for (std::size_t i = 0; i < 70; ++i)
    for (const auto& files : directories) requests += requests_to_read({files[i]}, 100);
  EXPECT_LT(requests, 3u * 15);
}

TEST_F(FilesAheadTest, no_more_comes_ahead_than_fits_into_a_small_cache) {
  a.chunks->cache_size = 300'000;
  const std::vector<DirectoryEntry> files = listed("d", 60, 20'000);
  requests_to_read({files.begin(), files.begin() + 20}, 20'000);
  const u64 fetched_ahead = a.chunks->stats().chunks_read - 20;
  EXPECT_GT(fetched_ahead, 17u);  // the first three files do not come ahead
  EXPECT_LE(fetched_ahead, 17u + 5);
}

TEST_F(FilesAheadTest, a_file_that_changes_after_it_was_fetched_is_read_as_it_is_now) {
  const std::vector<DirectoryEntry> files = listed("d", 20, 100);
  requests_to_read({files.begin(), files.begin() + 3}, 100);
  EXPECT_TRUE(write(b, open(b, files[3].inode, writing()), 0, content_for("new", 200)).has_value());
  EXPECT_EQ(content_of(files[3].inode), content_for("new", 200));
}

TEST_F(FilesAheadTest, a_file_that_another_client_writes_is_left_to_it) {
  const std::vector<DirectoryEntry> files = listed("d", 20, 100);
  EXPECT_TRUE(write(b, open(b, files[4].inode, writing()), 0, content_for("new", 200)).has_value());
  const std::size_t commits = cluster.log.size();
  requests_to_read({files.begin(), files.begin() + 3}, 100);
  EXPECT_EQ(cluster.log.size(), commits);
  EXPECT_EQ(content_of(files[4].inode), content_for("new", 200));
}

TEST_F(FilesAheadTest, files_without_extended_attributes_cost_no_question_each) {
  const std::vector<DirectoryEntry> files = listed("d", 100, 1);
  label(b, files[50].inode);
  const u64 before = cluster.requests;
  for (std::size_t i = 0; i < files.size(); ++i) {
    EXPECT_EQ(label_of(files[i].inode), i == 50 ? Errc::ok : Errc::no_data);
    EXPECT_EQ(xattrs_of(files[i].inode).size(), i == 50 ? 1u : 0u);
  }
  EXPECT_LT(cluster.requests - before, 10u);
}

TEST_F(FilesAheadTest, a_first_extended_attribute_is_seen_at_once_whoever_sets_it) {
  const std::vector<DirectoryEntry> files = listed("d", 10, 1);
  for (const DirectoryEntry& file : files) EXPECT_TRUE(xattrs_of(file.inode).empty());
  label(a, files[5].inode);
  label(b, files[6].inode);
  for (const std::size_t i : {5u, 6u}) {
    EXPECT_EQ(label_of(files[i].inode), Errc::ok) << i;
    EXPECT_EQ(xattrs_of(files[i].inode).size(), 1u) << i;
  }
}

TEST_F(FilesAheadTest, access_lists_come_together_and_follow_each_new_mode) {
  const std::string access(meta::kAccessAcl), handed_on(meta::kDefaultAcl);
  ASSERT_TRUE(
      cluster.run(b, b.fs->set_xattr(meta::kRootInode, handed_on, list_for(1, 7), meta::XattrMode::set)));
  const std::vector<DirectoryEntry> files = listed("d", 100, 1);
  const auto mode_by_list = [&](InodeId file) {
    return meta::Acl::parse(cluster.run(a, a.fs->get_xattr(file, access))->text())->apply_to(0);
  };
  const u64 before = cluster.requests;
  for (const DirectoryEntry& file : files) {
    EXPECT_EQ(mode_by_list(file.inode), 0644);
    EXPECT_EQ(xattrs_of(file.inode), std::vector(1, access));
  }
  EXPECT_LT(cluster.requests - before, 10u);
  EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(files[5].inode, {.mode = 0600})));
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(files[6].inode, {.mode = 0600})));
  for (const std::size_t i : {5u, 6u}) EXPECT_EQ(mode_by_list(files[i].inode), 0600) << i;
}

}  // namespace
}  // namespace claudefs::client::testing
