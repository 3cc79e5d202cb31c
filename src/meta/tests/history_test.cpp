// Goal: snapshots keep their rows through any order of changes and partial purges, at a bounded cost. Method:
// one shard, whose background commands the test interleaves itself.
#include <gtest/gtest.h>

#include "meta/census.h"
#include "meta/history/commands.h"
#include "meta/history/versions.h"
#include "meta/tests/one_shard.h"
#include "sim/random_stream.h"

namespace claudefs::meta::testing {
namespace history_test {

std::map<codec::ChunkHash, u64> references;
std::set<codec::ChunkHash> released;

Result<Nothing> count_references(ApplyContext&, const ChunkDeltas& op) {
  for (const auto& delta : op.deltas) {
    EXPECT_FALSE(released.contains(delta.hash)) << "a chunk was without references for a moment";
    if ((references[delta.hash] += static_cast<u64>(delta.references)) != 0) continue;
    references.erase(delta.hash);
    released.insert(delta.hash);
  }
  return Nothing{};
}

struct History : ::testing::TestWithParam<u64> {
  History() {
    references.clear();
    released.clear();
    shard.table.command<ChunkDeltas>(count_references);
  }
  const ReadContext& state() const { return shard.machine->reader(); }

  SnapshotRef take() {
    const SnapshotRef ref = shard.run(CreateSnapshot{kDefaultVolume, std::to_string(++serial)}).value().ref;
    EXPECT_TRUE(shard.run(FreezeVolume{ref}) && shard.run(CutSnapshot{ref}) && shard.run(ThawVolume{ref}) &&
                shard.run(FinishSnapshot{ref}));
    return ref;
  }
  void write(InodeId file, u64 offset, u32 length) {
    ChunkRef chunk{.chunk_length = length};
    std::memcpy(chunk.hash.bytes.data(), &++serial, sizeof serial);
    EXPECT_TRUE(shard.run(CommitWrite{file, {{offset, length, chunk}}}));
  }
  void purge_all() {
    while (history::first_row(state(), row_key(history::Section::dropped)))
      ASSERT_TRUE(shard.run(PurgeSnapshots{}));
  }

  static std::string dump(const ReadContext& rows) {
    std::string out;
    for (const auto& entry : history::read_rows(rows, dentries_key(kRootInode), history::kAllRows)) {
      const auto file = rows.load<Inode>(inode_key(history::decode_row<Dentry>(entry.value).inode)).value();
      out += entry.value + wire::encode_text(file);
      for (const std::string& prefix : {extents_key(file.id, file.extent_generation), xattrs_key(file.id)})
        for (const auto& row : history::read_rows(rows, prefix, history::kAllRows))
          out += row.key + row.value;
    }
    return out;
  }

  void change(sim::RandomStream& random) {
    const std::string name = std::to_string(random.between(0, 3));
    (void)shard.run(Create{kRootInode, name});
    const InodeId file = shard.ask(Lookup{kRootInode, name})->inode.id;
    const std::string xattr = "user.a" + std::string(random.between(0, 2), random.coin() ? '\0' : 'a');
    const u64 choice = random.between(0, 9);
    if (choice < 4) write(file, 100 * random.between(0, 6), static_cast<u32>(100 * random.between(1, 3)));
    if (choice == 4) (void)shard.run(SetAttributes{.inode = file, .size = 250 * random.between(0, 2)});
    if (choice == 5) (void)shard.run(SetXattr{file, xattr, Buffer::copy_of(std::to_string(++serial))});
    if (choice == 6) (void)shard.run(RemoveXattr{file, xattr});
    if (choice == 7) orphans.push_back(shard.run(Unlink{kRootInode, name})->inode);
    if (choice == 8) (void)shard.run(PurgeInodes{std::exchange(orphans, {})});
    if (choice == 9) (void)shard.run(PurgeExtents{3});
  }

  OneShard shard;
  u64 serial = 0;
  std::vector<InodeId> orphans;
};

TEST_P(History, snapshots_never_change_and_leave_nothing_behind) {
  sim::RandomStream random(GetParam(), "history");
  std::map<SnapshotRef, std::string> expected;
  for (int step = 0; step < 1500; ++step) {
    const u64 choice = random.between(0, 24);
    if (choice < 2 && expected.size() < 6) expected[take()] = dump(state());
    if (choice == 2) shard.open();
    if (choice >= 5 && choice < 10) (void)shard.run(PurgeSnapshots{static_cast<u32>(random.between(1, 30))});
    if (choice >= 10) change(random);
    if (expected.empty()) continue;
    const auto one = std::next(expected.begin(), static_cast<i64>(random.between(0, expected.size() - 1)));
    ASSERT_TRUE(dump(history::View::open(state(), one->first).value()) == one->second) << "step " << step;
    if (choice != 3) continue;
    ASSERT_EQ(take_census(state()).references, references);
    ASSERT_TRUE(shard.run(DeleteSnapshots{kDefaultVolume, {one->first.id}}));
    expected.erase(one);
  }
  for (const auto& [ref, rows] : expected) ASSERT_TRUE(shard.run(DeleteSnapshots{kDefaultVolume, {ref.id}}));
  purge_all();
  ASSERT_TRUE(shard.run(IndexLinks{}));
  const Census census = take_census(state());
  EXPECT_EQ(census.history, 0u);
  EXPECT_EQ(census.references, references);
  EXPECT_EQ(history::read_rows(state(), key_of_table(Table::link), history::kAllRows).size(), census.entries);
  EXPECT_TRUE(shard.ask(ListSnapshots{{kDefaultVolume, {}}})->snapshots.empty());
}
INSTANTIATE_TEST_SUITE_P(Seeded, History, ::testing::Range<u64>(1, 9));

TEST_F(History, a_file_that_was_removed_before_a_snapshot_is_not_kept_by_it) {
  const InodeId file = shard.run(Create{kRootInode, "f"})->inode.id;
  write(file, 0, 100);
  const SnapshotRef has_it = take();
  ASSERT_TRUE(shard.run(Unlink{kRootInode, "f"}));
  take();
  ASSERT_TRUE(shard.run(PurgeInodes{{file}}) && shard.run(PurgeExtents{}));
  EXPECT_EQ(shard.ask(MeasureSnapshots{kDefaultVolume})->bytes,
            (std::map<SnapshotRange, u64>{{{{}, has_it.id}, 100}}));
  ASSERT_TRUE(shard.run(DeleteSnapshots{kDefaultVolume, {has_it.id}}));
  purge_all();
  EXPECT_TRUE(references.empty());
}

TEST_F(History, a_freeze_that_times_out_spoils_its_snapshot) {
  const SnapshotRef ref{kDefaultVolume, SnapshotId{1}};
  ASSERT_TRUE(shard.run(FreezeVolume{ref}) && shard.run(CutSnapshot{ref}));
  EXPECT_EQ(code_of(shard.run(Create{kRootInode, "f"})), Errc::busy);
  ASSERT_TRUE(shard.run(ThawVolume{ref, true}));
  EXPECT_EQ(code_of(shard.run(FreezeVolume{ref})), Errc::stale);
  EXPECT_TRUE(shard.run(Create{kRootInode, "f"}));
  EXPECT_EQ(code_of(shard.run(ThawVolume{ref})), Errc::stale);
  EXPECT_FALSE(history::View::open(state(), ref));
}

TEST_F(History, ten_thousand_snapshots_each_have_their_own_version) {
  const InodeId file = shard.run(Create{kRootInode, "f"})->inode.id;
  for (const Table table : {Table::snapshot, Table::version, Table::link})
    EXPECT_FALSE(history::is_used(state(), table));
  for (u32 number = 1; number <= 10'000; ++number) {
    ASSERT_TRUE(shard.run(SetAttributes{.inode = file, .uid = number}));
    take();
  }
  ASSERT_TRUE(shard.run(DeleteSnapshots{kDefaultVolume, {SnapshotId{5000}}}));
  purge_all();
  for (const u32 number : {1u, 4999u, 5001u, 10'000u})
    EXPECT_EQ(
        history::View::open(state(), {kDefaultVolume, SnapshotId{number}})->load<Inode>(inode_key(file))->uid,
        number);
}

TEST(SnapshotSchedule, reads_what_users_write) {
  EXPECT_EQ(format_schedule(parse_schedule("15m:4, 60m:24,1d:30,14d:2").value()), "15m:4,1h:24,1d:30,2w:2");
  EXPECT_TRUE(parse_schedule("off").value().empty());
  for (const char* text : {"", "1h", "1:1", "0m:1", "1h:0", "1h:1,", "1h:1,60m:2", "1M:1", "-1h:1",
                           "4294967295w:1", "1h:100000"})
    EXPECT_EQ(code_of(parse_schedule(text)), Errc::invalid_argument) << text;
}

}  // namespace history_test
}  // namespace claudefs::meta::testing
