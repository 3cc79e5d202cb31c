// Goal: the writeback of a cache's pages changes only the bytes that the cache has changed, in few commits.
// Method: pages that are written back by hand on one client, while another changes the file.
#include <deque>

#include "base/tests/noise.h"
#include "client/detail/write/merge.h"
#include "client/tests/leases_fixture.h"
#include "sim/random_stream.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

TEST(MergeTest, the_runs_and_the_merge_have_exactly_the_changed_bytes) {
  constexpr u64 kOffset = 8192;
  sim::RandomStream random(1, "merge", 0);
  for (int round = 0; round < 500; ++round) {
    const u64 size = random.between(0, 200), share = random.between(0, 4);
    const Buffer base = noise(size, random.next()), current = noise(size, random.next());
    std::string changed(base.text()), expected(current.text());
    for (u64 i = 0; i < size; ++i)
      if (random.between(0, 3) < share) expected[i] = changed[i] = static_cast<char>(~changed[i]);

    Buffer merged = Buffer::copy_of(current.span());
    merge_changes(base, as_bytes(changed), merged.mutable_span());
    ASSERT_EQ(merged.text(), expected) << round;

    const std::vector<DirtySet::Piece> runs = changed_runs(kOffset, base, Buffer::copy_of(changed));
    std::string patched(current.text());
    u64 end = 0;
    for (const DirtySet::Piece& run : runs) {
      ASSERT_GT(run.offset, end) << "adjacent runs must be one";
      ASSERT_FALSE(run.data.empty());
      patched.replace(run.offset - kOffset, run.data.size(), run.data.text());
      end = run.offset + run.data.size();
    }
    ASSERT_EQ(patched, expected) << round;
    ASSERT_EQ(changed_runs(kOffset, base, Buffer::copy_of(changed), 3).size(),
              std::min<std::size_t>(runs.size(), 3));
  }
}

struct CacheAccessTest : LeasesTest {
  static constexpr u64 kPage = 4096, kSize = 16 * kPage;
  void SetUp() override {
    a.chunks->chunks_of = b.chunks.get();
    b.chunks->chunks_of = a.chunks.get();
    ASSERT_TRUE(write(a, file.handle, 0, base));
    ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)));
    there = open(b, file.inode.id, writing());
  }
  // Client a then writes without the lease.
  void write_from_both() {
    ASSERT_TRUE(write(a, file.handle, 0, "."));
    ASSERT_TRUE(write(b, there, 1, "b"));
    ASSERT_TRUE(cluster.run(b, b.fs->fsync(there)));
  }
  std::string with_stores(u64 distance, u64 end = kSize) const {
    std::string out = base;
    for (u64 at = 0; at < end; at += distance) out[at] = 'a';
    return out;
  }
  CachedWrite page_of(const std::string& mapped, u64 offset = 0) const {
    return {file.handle, offset, Buffer::copy_of(mapped.substr(offset, kPage)),
            Buffer::copy_of(base.substr(offset, kPage))};
  }
  CachedWrite first_page_if(const std::string& mapped, std::function<bool()> is_current) const {
    return {file.handle, 0, page_of(mapped).data, std::nullopt, std::move(is_current)};
  }
  bool write_back(CachedWrite page) { return cluster.run(a, caching.write_back(std::move(page))).value(); }
  std::vector<meta::Extent> extents(u64 offset, u64 length) {
    return cluster.run(a, caching.extents(file.inode.id, {offset, length})).value();
  }
  std::string content_of(const std::vector<meta::Extent>& all, u64 offset) {
    std::string out;
    for (const meta::Extent& extent : all) {
      EXPECT_EQ(extent.offset, offset + out.size());
      out += cluster.run(a, caching.read(extent)).value().text();
    }
    return out;
  }

  const std::string base = std::string(kSize, '.');
  const Opened file = create(a, "mapped");
  CacheAccess& caching = a.fs->caching();
  HandleId there;
};

TEST_F(CacheAccessTest, few_runs_are_one_commit_without_the_lease) {
  write_from_both();
  std::string mapped = with_stores(kPage / 8, kPage);
  cluster.requests_of.clear();
  EXPECT_TRUE(write_back(page_of(mapped)));
  EXPECT_EQ(cluster.requests_of[meta::AcquireLease::kKind], 0u);
  EXPECT_EQ(cluster.requests_of[meta::CommitWrite::kKind], 1u);
  mapped[1] = 'b';
  EXPECT_EQ(read(b, there), mapped);
}

TEST_F(CacheAccessTest, an_unchanged_page_sends_nothing) {
  write_from_both();
  const u64 before = cluster.requests;
  EXPECT_TRUE(write_back(page_of(base)));
  EXPECT_EQ(cluster.requests, before);
  EXPECT_EQ(read(a, file.handle).substr(0, 3), ".b.");
}

TEST_F(CacheAccessTest, many_runs_are_merged_into_few_commits_and_extents) {
  write_from_both();
  std::string mapped = with_stores(2);
  cluster.requests_of.clear();
  for (u64 at = 0; at < kSize; at += kPage) EXPECT_TRUE(write_back(page_of(mapped, at)));
  ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)));
  EXPECT_EQ(cluster.requests_of[meta::CommitWrite::kKind], 1u);
  EXPECT_LE(extents(0, kSize).size(), 2u);
  mapped[1] = 'b';
  EXPECT_EQ(read(b, there), mapped);
}

TEST_F(CacheAccessTest, writers_that_contend_for_the_lease_do_not_fragment_the_file) {
  constexpr u64 kWriters = 8, kRounds = 8;
  const auto write_page = [](FileSystem* fs, CachedWrite page, u64* done) -> Task<void> {
    for (u64 round = 0; round < kRounds; ++round) {
      EXPECT_TRUE(co_await fs->caching().write_back(page).result());
      EXPECT_TRUE(co_await fs->fsync(page.handle).result());
    }
    ++*done;
  };
  const std::string mapped = with_stores(64, kWriters * kPage);
  std::vector<std::pair<SharedCluster::Client*, CachedWrite>> writers;
  for (u64 i = 0; i < kWriters; ++i) {
    SharedCluster::Client& client = cluster.add_client(fmt::format("writer{}", i));
    client.chunks->chunks_of = a.chunks.get();
    writers.emplace_back(&client, page_of(mapped, i * kPage)).second.handle =
        open(client, file.inode.id, writing());
  }
  std::deque<runtime::Scope> scopes;
  u64 done = 0;
  for (const auto& [client, page] : writers)
    scopes.emplace_back(client->node.executor()).spawn(write_page(client->fs.get(), page, &done));
  ASSERT_TRUE(cluster.world.run_until([&] { return done == kWriters; }, 1min));
  EXPECT_EQ(read(a, file.handle), mapped);
  EXPECT_LE(extents(0, kSize).size(), kWriters + 1);
}

TEST_F(CacheAccessTest, a_merge_keeps_the_bytes_that_are_buffered_here) {
  ASSERT_TRUE(write(a, file.handle, 1, "w"));
  std::string mapped = with_stores(2, kPage);
  EXPECT_TRUE(write_back(page_of(mapped)));
  mapped[1] = 'w';
  EXPECT_EQ(read(b, there), mapped);
}

TEST_F(CacheAccessTest, a_writeback_does_not_undo_a_truncation) {
  for (const bool is_shared : {false, true})
    for (const u64 distance : {u64{2}, kPage / 4}) {
      SCOPED_TRACE(fmt::format("shared {}, distance {}", is_shared, distance));
      cluster.world.run_for(1min);
      ASSERT_TRUE(write(a, file.handle, 0, base));
      ASSERT_EQ(read(b, there), base);
      if (is_shared) write_from_both();
      ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file.inode.id, {.size = 1})));
      const std::string mapped = with_stores(distance);
      for (const u64 at : {kPage, u64{0}}) EXPECT_TRUE(write_back(page_of(mapped, at)));
      EXPECT_EQ(read(b, there).size(), 1u);
      EXPECT_EQ(read(b, there).substr(0, 1), "a");
    }
}

TEST_F(CacheAccessTest, a_current_page_is_written_whole_up_to_the_end_of_the_file) {
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, {.size = 5})));
  EXPECT_TRUE(write_back(first_page_if(with_stores(2), [] { return true; })));
  EXPECT_EQ(read(b, there), "a.a.a");
}

TEST_F(CacheAccessTest, a_page_that_turns_stale_while_it_waits_for_the_lease_has_no_effect) {
  ASSERT_TRUE(write(b, there, 1, "b"));
  const runtime::Instant stale_from = a.node.now() + 100ms;
  cluster.answers_after[meta::AcquireLease::kKind] = 200ms;
  EXPECT_FALSE(write_back(first_page_if(with_stores(2), [&] { return a.node.now() < stale_from; })));
  EXPECT_EQ(read(b, there).substr(0, 3), ".b.");
}

TEST_F(CacheAccessTest, extents_have_committed_and_buffered_bytes_and_holes_and_outlast_a_change) {
  ASSERT_TRUE(write(a, file.handle, kSize + 100, "end"));
  ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)));
  ASSERT_TRUE(write(a, file.handle, 20, "buffered"));
  ASSERT_NE(a.fs->dirty_bytes(), 0u);
  const std::string expected = read(a, file.handle).substr(10) + std::string(7, '\0');
  const std::vector<meta::Extent> before = extents(10, expected.size());
  ASSERT_TRUE(write(b, there, 0, std::string(kSize + 200, 'b')));
  ASSERT_TRUE(cluster.run(b, b.fs->fsync(there)));
  EXPECT_EQ(content_of(before, 10), expected);
}

}  // namespace
}  // namespace claudefs::client::testing
