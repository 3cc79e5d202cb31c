// Goal: cold reads by name, in random order or at a stride take few round trips, and never return old bytes.
// Method: one client of a simulated cluster writes and unmounts, and another one reads.
#include <deque>

#include "client/detail/read/read_stride.h"
#include "client/tests/held_fixture.h"
#include "meta/content_lookup.h"
#include "meta/get_files.h"

namespace claudefs::client::testing {
namespace cold_reads {

using namespace std::chrono_literals;

struct ColdReadsTest : HeldInodesTest {
  static std::string text_of(int number, std::size_t size) {
    std::string out;
    while (out.size() < size) out += fmt::format("{} {}\n", number, out.size());
    out.resize(size);
    return out;
  }
  // With mode 0711, other users cannot list the directory, so there is no statahead.
  void fill(int files, std::size_t size, u16 mode = 0755) {
    SharedCluster::Client& maker = cluster.add_client("maker");
    NewNode made = node("d");
    made.mode = mode;
    directory = cluster.run(maker, maker.fs->make_directory(made))->id;
    for (int i = 0; i < files; ++i) write_file(maker, directory, std::to_string(i), text_of(i, size));
    (void)cluster.run(maker, maker.fs->stop());
    a.chunks->chunks_of = b.chunks->chunks_of = maker.chunks.get();
    ASSERT_TRUE(cluster.run(b, b.fs->get_attributes(directory)));
    cluster.world.run_for(1s);  // b trusts its lease after the next keep-alive
    cluster.requests_of.clear();
    count = files;
  }
  int shuffled(int i) const { return i * 37 % count; }
  std::string read_as_user(int number) {
    const Inode file = cluster.run(b, b.fs->lookup(directory, std::to_string(number), user)).value();
    const HandleId handle = cluster.run(b, b.fs->open(file.id, {.caller = user})).value().handle;
    const ReadResult got = cluster.run(b, b.fs->read(handle, 0, 1_MiB)).value();
    EXPECT_TRUE(cluster.run(b, b.fs->release(handle)));
    cluster.world.run_for(2ms);
    return std::string(Buffer::join(got.pieces).text());
  }
  void read_shuffled(int from, int to, std::size_t size) {
    for (int i = from; i < to; ++i) ASSERT_EQ(read_as_user(shuffled(i)), text_of(shuffled(i), size));
  }
  Result<meta::ContentLookupReply> ask(const std::string& name, const Caller& caller, u64 extents_up_to) {
    meta::ContentLookup lookup{{directory, name, caller}, extents_up_to};
    return cluster.run(b, b.router->call(directory.shard(), lookup));
  }
  u64 sent(u16 kind) { return cluster.requests_of[kind]; }

  const Caller user{4711, 4711, {}};
  InodeId directory{};
  int count = 0;
};

TEST_F(ColdReadsTest, a_lookup_brings_the_content_once_the_client_reads_what_it_looks_up) {
  fill(100, 3901, 0711);
  read_shuffled(0, 20, 3901);
  EXPECT_EQ(sent(meta::Lookup::kKind), 20u);
  EXPECT_EQ(sent(meta::GetExtents::kKind), 1u);
}

TEST_F(ColdReadsTest, content_that_came_with_a_lookup_is_not_used_after_a_write) {
  fill(100, 100, 0711);
  read_shuffled(0, 3, 100);
  const InodeId file = cluster.run(b, b.fs->lookup(directory, "50", user))->id;
  const HandleId writer = cluster.run(a, a.fs->open(file, writing()))->handle;
  ASSERT_TRUE(cluster.run(a, a.fs->write(writer, 0, Buffer::copy_of(text_of(7, 100)))));
  EXPECT_EQ(read_as_user(50), text_of(7, 100));
}

TEST_F(ColdReadsTest, the_shard_sends_content_only_to_a_caller_who_may_read_it) {
  fill(1, 100);
  EXPECT_TRUE(ask("0", user, 100)->extents);
  EXPECT_FALSE(ask("0", user, 99)->extents);
  EXPECT_FALSE(ask("0", user, 0)->extents);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(ask("0", user, 0)->inode.id, {.mode = 0600})));
  EXPECT_FALSE(ask("0", user, 100)->extents);
  EXPECT_TRUE(ask("0", {}, 100)->extents);
}

// The delegation has the file's attributes, but not its extents.
TEST_F(ColdReadsTest, a_lookup_in_a_delegated_directory_brings_no_false_holes) {
  fill(40, 100);
  for (int i = 0; i < 3; ++i) write_file(a, directory, fmt::format("new{}", i), "x");
  const HandleId listing = *cluster.run(a, a.fs->open_directory(directory));
  const DirectoryPage page = cluster.run(a, a.fs->read_directory(listing, 0, false)).value();
  for (const DirectoryEntry& entry : page.entries)
    ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(entry.inode, {.mode = 0640})));
  for (int i = 0; i < count; ++i)
    EXPECT_EQ(content_of(a, directory, std::to_string(shuffled(i))), text_of(shuffled(i), 100));
}

TEST_F(ColdReadsTest, a_shuffled_data_set_takes_few_requests) {
  fill(320, 3901);
  read_shuffled(0, count, 3901);
  EXPECT_LE(sent(meta::Lookup::kKind), 10u);
  EXPECT_LE(sent(meta::GetExtents::kKind), 2u);
  EXPECT_LE(sent(meta::GetFiles::kKind), 10u);
}

TEST_F(ColdReadsTest, so_do_files_that_were_listed_while_their_writer_held_them) {
  fill(0, 0);
  count = 100;
  for (int i = 0; i < count; ++i) write_file(a, directory, std::to_string(i), text_of(i, 3901));
  const HandleId listing = *cluster.run(b, b.fs->open_directory(directory));
  ASSERT_TRUE(cluster.run(b, b.fs->read_directory(listing, 0, true)));
  (void)cluster.run(a, a.fs->stop());
  ASSERT_TRUE(cluster.run(b, b.fs->get_attributes(directory)));  // as a path walk does
  cluster.requests_of.clear();
  read_shuffled(0, count, 3901);
  EXPECT_LE(sent(meta::Lookup::kKind) + sent(meta::GetAttributes::kKind) + sent(meta::GetExtents::kKind), 8u);
}

TEST_F(ColdReadsTest, chunks_follow_after_an_eighth_if_they_fit) {
  fill(160, 32_KiB);
  read_shuffled(0, 15, 32_KiB);
  EXPECT_LE(b.chunks->stats().chunks_read, 2u * 15);  // the fake has no cache, so a prefetch counts too
  read_shuffled(15, 25, 32_KiB);
  EXPECT_GE(b.chunks->stats().chunks_read, 160u);
}

TEST_F(ColdReadsTest, chunks_that_the_cache_would_evict_are_not_fetched) {
  b.chunks->cache_size = 1_MiB;
  fill(160, 32_KiB);
  read_shuffled(0, 60, 32_KiB);
  EXPECT_LE(b.chunks->stats().chunks_read, 2u * 60);
  EXPECT_LE(sent(meta::GetExtents::kKind), 2u);
}

constexpr u64 kRecord = 47'008, kRanks = 4, kPage = 4096;
meta::ByteRange pages_of_record(u64 number) {
  const u64 offset = (number * kRanks + 1) * kRecord, begin = offset / kPage * kPage;
  return {begin, (offset + kRecord + kPage - 1) / kPage * kPage - begin};
}

TEST_F(ColdReadsTest, strided_records_are_fetched_ahead) {
  constexpr u64 kRecords = 24;
  fill(0, 0);
  const Opened file = create(a, directory, "shared").value();
  std::string all;
  for (u64 i = 0; i < kRecords * kRanks; ++i) {
    const std::string record = text_of(static_cast<int>(i), kRecord);
    ASSERT_TRUE(cluster.run(a, a.fs->write(file.handle, all.size(), Buffer::copy_of(record))));
    ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)));
    all += record;
  }
  b.chunks->chunks_of = a.chunks.get();
  const HandleId handle = cluster.run(b, b.fs->open(file.inode.id, reading()))->handle;
  for (u64 i = 0; i < kRecords / 2; ++i) {
    const auto [offset, length] = pages_of_record(i);
    const ReadResult got = cluster.run(b, b.fs->read(handle, offset, length)).value();
    ASSERT_EQ(Buffer::join(got.pieces).text(), all.substr(offset, length));
    cluster.world.run_for(2ms);
  }
  // Each record touches three chunks. A read takes what was fetched ahead for it.
  EXPECT_GE(b.chunks->stats().chunks_read, 3 * (kRecords / 2 + 4));
  EXPECT_LE(b.chunks->stats().chunks_read, 3 * kRecords);
}

TEST(ReadStride, predicts_each_record_once_although_reads_are_rounded_to_pages) {
  ReadStride stride;
  std::vector<meta::ByteRange> told;
  AheadBudget budget{4_MiB};
  u64 covered = 0;
  for (u64 i = 0; i < 1000; ++i) {
    const auto [offset, length] = pages_of_record(i);
    covered += std::ranges::any_of(told, [&](const meta::ByteRange& range) {
      return range.offset <= offset && offset + length <= range.offset + range.length;
    });
    std::ranges::copy(stride.note(offset, offset + length, 1000 * kRanks * kRecord, budget),
                      std::back_inserter(told));
    budget.all_read += length;
  }
  EXPECT_GE(covered, 980u);
  EXPECT_LE(told.size(), 1000u);
}

TEST(ReadStride, predicts_any_stride_that_linux_rounds) {
  for (const u64 step : {100'000, 188'032, 188'420, 188'416 + 2048, 190'001, 192'500, 1'000'003}) {
    ReadStride stride;
    std::deque<meta::ByteRange> told;
    u64 missed = 0;
    for (u64 i = 0; i < 3000; ++i) {
      const u64 at = 777 + i * step, offset = at / kPage * kPage,
                end = (at + kRecord + kPage - 1) / kPage * kPage;
      missed +=
          told.empty() || offset < told.front().offset || end > told.front().offset + told.front().length;
      if (!told.empty()) told.pop_front();
      std::ranges::copy(stride.note(offset, end, 1_GiB * 8, {4_MiB, i * kRecord}), std::back_inserter(told));
    }
    EXPECT_LT(missed, 3000u / 10) << step;
  }
}

TEST(ReadStride, streams_and_random_reads_cause_nothing) {
  ReadStride stream, random;
  for (u64 i = 0; i < 1000; ++i) {
    EXPECT_TRUE(stream.note(i * kPage, (i + 1) * kPage, 1_GiB, {4_MiB}).empty());
    const u64 offset = i * i * i * 7919 % 100'003 * kPage;
    EXPECT_TRUE(random.note(offset, offset + kPage, 1_GiB, {4_MiB}).empty());
  }
}

}  // namespace cold_reads
}  // namespace claudefs::client::testing
