// Goal: scans are predicted within the budget, and other access patterns cause almost no prefetch.
// Method: lists of ids, as programs read them.
#include "client/detail/prefetch/scan_detector.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "sim/node.h"
#include "sim/random_stream.h"
#include "sim/world.h"

namespace claudefs::client {
namespace {

bool any_inode(InodeId) { return true; }

struct RunsOutcome {
  std::size_t useful = 0;  // were told before they were read
  std::size_t told = 0;
  std::size_t most_ahead = 0;
};
constexpr u64 kMemoryAhead = 20_MiB;
RunsOutcome read_files(const std::vector<u64>& ids, u64 file_size = 100) {
  AheadBudget budget{.memory = kMemoryAhead};
  sim::World world(1);
  ScanDetector scans(world.add_node("client"));
  std::set<u64> ahead;
  RunsOutcome out;
  for (const u64 id : ids) {
    out.useful += ahead.erase(id);
    for (const InodeId next : scans.predict(ScanKind::read, InodeId{id}, any_inode, {budget, 0})) {
      EXPECT_GT(next.value, id);
      EXPECT_LE(next.value, id + kMaxReadWindow);
      ahead.insert(next.value);
      ++out.told;
    }
    out.most_ahead = std::max(out.most_ahead, ahead.size());
    budget.all_read += file_size;
  }
  return out;
}
std::vector<u64> every(u64 step, u64 count) {
  std::vector<u64> ids;
  for (u64 i = 0; i < count; ++i) ids.push_back(100 + i * step);
  return ids;
}

TEST(FilesAheadById, all_but_the_first_three_come_ahead_and_each_once) {
  const RunsOutcome outcome = read_files(every(1, 1000));
  EXPECT_EQ(outcome.useful, 997u);
  EXPECT_LE(outcome.told, 997 + kMaxReadWindow);
}

TEST(FilesAheadById, directories_between_files_do_not_stop_it) {
  std::vector<u64> ids = every(1, 1000);
  std::erase_if(ids, [](u64 id) { return id % 5 == 4; });
  EXPECT_EQ(read_files(ids).useful, ids.size() - 3);
}

TEST(FilesAheadById, threads_may_overtake_each_other) {
  std::vector<u64> ids = every(1, 1000);
  for (auto four = ids.begin(); four != ids.end(); four += 4) std::reverse(four, four + 4);
  EXPECT_GT(read_files(ids).useful, 980u);
}

std::vector<u64> hundred_for_each_of(u64 programs) {
  std::vector<u64> ids;
  for (const u64 id : every(1, 100))
    for (u64 program = 0; program < programs; ++program) ids.push_back(program * 1000 + id);
  return ids;
}

TEST(FilesAheadById, many_programs_read_at_once) {
  for (const u64 programs : {8u, 9u, 64u})
    EXPECT_EQ(read_files(hundred_for_each_of(programs)).useful, programs * 97);
}

TEST(FilesAheadById, they_share_the_memory) {
  for (const u64 programs : {1u, 8u, 64u}) {
    const RunsOutcome outcome = read_files(hundred_for_each_of(programs), 256_KiB);
    EXPECT_EQ(outcome.useful, programs * 97);
    EXPECT_LE(outcome.most_ahead * 256_KiB, kMemoryAhead) << programs;
  }
}

TEST(FilesAheadById, one_of_several_workers_gets_none_of_the_others_files) {
  for (u64 workers = 2; workers <= 64; ++workers)
    EXPECT_EQ(read_files(every(workers, 500)).told, 0u) << workers;
}

TEST(FilesAheadById, who_reads_backwards_or_one_file_again_and_again_causes_nothing) {
  std::vector<u64> ids = every(1, 1000);
  std::ranges::reverse(ids);
  EXPECT_EQ(read_files(ids).told, 0u);
  EXPECT_EQ(read_files(every(0, 1000)).told, 0u);
}

TEST(FilesAheadById, a_shuffled_data_set_causes_next_to_nothing) {
  for (u64 seed = 1; seed <= 20; ++seed) {
    sim::RandomStream random(seed, "shuffle");
    std::vector<u64> ids = every(1, 5000);
    for (std::size_t i = ids.size() - 1; i > 0; --i) std::swap(ids[i], ids[random.between(0, i)]);
    EXPECT_LT(read_files(ids).told, 50u) << seed;
  }
}

struct ScanDetectorTest : ::testing::Test {
  ScanDetectorTest() {
    std::vector<DirectoryEntry> entries;
    for (const u64 id : every(1, 1000))
      entries.push_back({std::to_string(id), InodeId{id}, FileType::regular});
    scans.on_listed(HandleId{1}, entries);
  }
  std::size_t predicted(ScanKind kind, const std::vector<u64>& ids) {
    std::size_t count = 0;
    for (const u64 id : ids) count += scans.predict(kind, InodeId{id}, any_inode, {{kMemoryAhead}, 8}).size();
    return count;
  }
  sim::World world{1};
  ScanDetector scans{world.add_node("client")};
};

TEST_F(ScanDetectorTest, each_prefetch_ends_as_a_hit_or_as_waste) {
  const std::size_t issued = predicted(ScanKind::read, every(1, 100));
  ASSERT_GT(issued, 97u);
  EXPECT_EQ(scans.budget().stats().wasted, 0u);
  world.run_for(std::chrono::minutes(1));
  const PrefetchStats stats = scans.budget().stats();
  EXPECT_EQ(stats.issued, issued);
  EXPECT_EQ(stats.hits, 97u);
  EXPECT_EQ(stats.wasted, issued - 97);
}

TEST_F(ScanDetectorTest, a_sparse_scan_stays_within_its_credit) {
  for (const ScanKind kind : {ScanKind::read, ScanKind::stat, ScanKind::xattr})
    EXPECT_LE(predicted(kind, every(47, 20)), 20 * PrefetchBudget::kCreditPerAccess);
  EXPECT_EQ(predicted(ScanKind::cold_read, every(47, 20)), 0u);
}

TEST_F(ScanDetectorTest, cold_files_are_prefetched_as_far_as_they_fit) {
  EXPECT_LE(predicted(ScanKind::cold_read, every(1, 50)), 46u + 8);
  EXPECT_EQ(scans.budget().stats().hits, 46u);
}

TEST_F(ScanDetectorTest, wrong_predictions_do_not_block_later_ones) {
  std::vector<u64> elsewhere = every(1, 20);
  for (u64& id : elsewhere) id += 500;
  predicted(ScanKind::read, elsewhere);
  const u64 hits = scans.budget().stats().hits;
  predicted(ScanKind::read, every(1, 100));
  EXPECT_GE(scans.budget().stats().hits - hits, 96u);
}

TEST_F(ScanDetectorTest, a_pause_ends_a_scan) {
  for (const u64 id : every(1, 10)) scans.batch_size(ScanKind::remove, InodeId{id});
  EXPECT_GT(scans.batch_size(ScanKind::remove, InodeId{200}), 0u);
  world.run_for(std::chrono::seconds(2));
  EXPECT_EQ(scans.batch_size(ScanKind::remove, InodeId{201}), 0u);
}

}  // namespace
}  // namespace claudefs::client
