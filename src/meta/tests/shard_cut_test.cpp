// Goal: a shard's rows of an earlier moment and what it says of later changes give its rows of a later
// moment. Method: state machines over a store in memory.
#include "meta/shard_cut.h"

#include <gtest/gtest.h>

#include "meta/detail/change_log.h"
#include "meta/detail/keys.h"
#include "meta/detail/written_keys.h"
#include "meta/offline_state.h"
#include "meta/tests/one_shard.h"

namespace claudefs::meta::testing {
namespace shard_cut_test {

using Rows = std::map<std::string, std::string>;

std::unique_ptr<ShardCut> cut(OneShard& shard, u64 number, u64 since = 0) {
  std::unique_ptr<ShardCut> out;
  EXPECT_TRUE(shard.machine->cut_at({hlc_after(shard.stamp(), 1), number, since},
                                    [&out](auto taken) { out = std::move(taken); }));
  shard.milliseconds += 10;
  EXPECT_TRUE(shard.run(Tick{}).has_value());
  EXPECT_NE(out, nullptr);
  return out;
}

// Without those that belong to the replica, which no copy needs.
Rows rows_of(raft::SnapshotSource& source) {
  Rows out;
  for (Buffer piece = *source.next(); !piece.empty(); piece = *source.next())
    for (auto result = rows_in_piece(piece); Row& row : *result)
      if (row.key != applied_key() && row.key != hlc_key() && row.key != log_changes_key())
        out.emplace(std::move(row.key), std::move(row.value));
  return out;
}

void change(Rows& rows, ShardCut& later) {
  ASSERT_TRUE(later.written().has_value());
  const std::vector<std::string_view> keys = keys_in(*later.written());
  const Result<ChangedRows> changed = later.read(keys);
  ASSERT_TRUE(changed.has_value());
  for (const Row& row : changed->rows) rows[row.key] = row.value;
  for (const std::string& key : changed->removed) rows.erase(key);
}

void work(OneShard& shard, int turn) {
  const std::string name = "file " + std::to_string(turn);
  ASSERT_TRUE(shard.run(Create{kRootInode, name}).has_value());
  ASSERT_TRUE(shard.run(Create{kRootInode, name + " that goes"}).has_value());
  if (turn > 0) ASSERT_TRUE(shard.run(Unlink{kRootInode, "file " + std::to_string(turn - 1)}).has_value());
}

TEST(ShardCut, ChangesMakeAnEarlierOneTheLater) {
  OneShard shard;
  work(shard, 0);
  Rows rows = rows_of(cut(shard, 1)->all());
  for (int turn = 1; turn < 4; ++turn) {
    work(shard, turn);
    const std::unique_ptr<ShardCut> later = cut(shard, static_cast<u64>(turn) + 1, static_cast<u64>(turn));
    ASSERT_TRUE(shard.run(Create{kRootInode, "later " + std::to_string(turn)}).has_value());
    change(rows, *later);
    EXPECT_EQ(rows, rows_of(later->all()));
  }
}

TEST(ShardCut, ChangesReachBackOverCutsOfWhichNothingCame) {
  OneShard shard;
  Rows rows = rows_of(cut(shard, 5)->all());
  work(shard, 0);
  cut(shard, 6, 5);
  work(shard, 1);
  cut(shard, 7, 5);
  const std::unique_ptr<ShardCut> later = cut(shard, 8, 5);
  change(rows, *later);
  EXPECT_EQ(rows, rows_of(later->all()));
  EXPECT_FALSE(cut(shard, 9, 4)->written().has_value()) << "nobody asked for what came before 5";
  EXPECT_TRUE(cut(shard, 10, 8)->written().has_value());
  EXPECT_FALSE(cut(shard, 11, 5)->written().has_value()) << "it is forgotten";
}

TEST(ShardCut, SaysSoWhenItKnowsNoChanges) {
  OneShard shard;
  EXPECT_FALSE(cut(shard, 1)->written().has_value()) << "there was none before";
  shard.machine->on_leadership(false, Term{2});
  EXPECT_FALSE(cut(shard, 2, 1)->written().has_value()) << "another replica led";
  EXPECT_TRUE(cut(shard, 3, 2)->written().has_value());
  shard.open();
  EXPECT_FALSE(cut(shard, 4, 3)->written().has_value()) << "it was started again";
  ASSERT_TRUE(shard.machine->begin_install().has_value());
  EXPECT_FALSE(cut(shard, 5, 4)->written().has_value()) << "all its rows are others";
}

std::unique_ptr<ShardCut> logged_cut(OneShard& shard, u64 number, u64 since = 0) {
  EXPECT_TRUE(shard.run(LogChanges{number, since}).has_value());
  return cut(shard, number, since);
}

TEST(ChangeLog, SurvivesRestartsAndFailedBackupsAndStaysSmall) {
  OneShard shard;
  Rows rows = rows_of(logged_cut(shard, 1)->all());
  for (u64 base = 1; base < 20; base += 2) {
    work(shard, static_cast<int>(base) - 1);
    logged_cut(shard, base + 1, base);
    shard.open();
    work(shard, static_cast<int>(base));
    const std::unique_ptr<ShardCut> later = logged_cut(shard, base + 2, base);
    ASSERT_TRUE(later->open_change_log(base).value());
    const KeyTexts keys{std::make_shared<const std::string>(later->next_logged_keys().value())};
    const ChangedRows changed = later->read(keys_in(keys)).value();
    for (const Row& row : changed.rows) rows[row.key] = row.value;
    for (const std::string& key : changed.removed) rows.erase(key);
    EXPECT_EQ(rows, rows_of(later->all()));
  }
  const auto is_logged = [](const auto& row) {
    return row.first.starts_with(change_log_head_key(ShardId{0}));
  };
  EXPECT_EQ(std::ranges::count_if(contents(shard.kv), is_logged), 7) << "the head, and the last six commands";
}

TEST(ChangeLog, DoesNotSpanASnapshotOrLostEntries) {
  OneShard shard;
  logged_cut(shard, 1);
  const Buffer piece = shard.machine->snapshot().value()->next().value();
  ASSERT_TRUE(shard.machine->begin_install() && shard.machine->install(piece));
  ASSERT_TRUE(shard.run(LogChanges{1, 0})) << "a late copy";
  EXPECT_FALSE(logged_cut(shard, 2, 1)->open_change_log(1).value());
  EXPECT_TRUE(logged_cut(shard, 3, 2)->open_change_log(2).value());
  ASSERT_TRUE(skip_lost_ids(shard.kv, ShardId{0}));
  shard.open();
  EXPECT_FALSE(logged_cut(shard, 4, 3)->open_change_log(3).value());
}

TEST(ShardCut, ForgetsChangesThatAreTooMany) {
  WrittenKeys written;
  written.add("before the first cut");
  written.begin(1, 0);
  EXPECT_EQ(keys_in(*written.since(1)).size(), 0u);
  const std::string key(1000, 'k');
  for (std::size_t i = 0; i < WrittenKeys::kMost / 2000; ++i) written.add(key);
  EXPECT_EQ(keys_in(*written.since(1)), std::vector<std::string_view>{key});
  written.begin(2, 1);
  for (std::size_t i = 0; i < WrittenKeys::kMost / 1900; ++i) written.add(key);
  EXPECT_FALSE(written.since(1).has_value());
  EXPECT_FALSE(written.since(2).has_value());
  written.begin(3, 1);
  written.add("a");
  EXPECT_EQ(keys_in(*written.since(3)), std::vector<std::string_view>{"a"});
}

}  // namespace shard_cut_test
}  // namespace claudefs::meta::testing
