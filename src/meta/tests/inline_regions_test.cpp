// Goal: inline data is found and replaced by region, at a cost that does not depend on the file's size, and
// never over a newer write. Method: one shard, on which the test does what the leader's task would.
#include <gtest/gtest.h>

#include "meta/detail/keys.h"
#include "meta/detail/region_queue.h"
#include "meta/level.h"
#include "meta/service/growth_limit.h"
#include "meta/shard_cut.h"
#include "meta/tests/one_shard.h"
#include "meta/tier_policy.h"

namespace claudefs::meta::testing {
namespace inline_regions_test {

using namespace std::chrono_literals;
constexpr Hlc kAllIdle{~u64{0}};

class CountingReader final : public ReadContext {
 public:
  explicit CountingReader(const ReadContext& inner) : inner_(inner) {}
  std::optional<std::string> get(std::string_view key) const override {
    ++rows;
    return inner_.get(key);
  }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    inner_.scan(prefix, first, [&](std::string_view key, std::string_view value) {
      ++rows;
      return visit(key, value);
    });
  }
  ShardId shard() const override { return inner_.shard(); }
  u16 shard_count() const override { return inner_.shard_count(); }
  mutable u64 rows = 0;

 private:
  const ReadContext& inner_;
};

struct InlineRegions : ::testing::Test {
  InlineRegions() {
    shard.table.command<ChunkDeltas>([](ApplyContext&, const ChunkDeltas& op) {
      last_deltas = op;
      return Result<Nothing>();
    });
    file = shard.run(Create{kRootInode, "f"})->inode.id;
  }
  void upgrade() { ASSERT_TRUE(shard.run(SetLevel{kInlineRegionLevel})); }
  static Extent chunk_at(u64 offset, u64 length) {
    return {offset, length, ChunkRef{{}, {}, static_cast<u32>(length)}};
  }
  void commit(std::vector<Extent> extents) {
    ASSERT_TRUE(shard.run(CommitWrite{.inode = file, .extents = std::move(extents)}));
  }
  void write(u64 offset, u64 length, char byte = 'a') {
    commit({{offset, length, InlineData{Buffer::copy_of(std::string(length, byte))}}});
  }
  void fill_with_chunks(u64 bytes) {
    std::vector<Extent> extents;
    for (u64 at = 0; at < bytes; at += 16_MiB) extents.push_back(chunk_at(at, 16_MiB));
    commit(std::move(extents));
  }
  std::vector<QueuedRegion> due(Hlc idle_before = kAllIdle) {
    RegionCursor cursor;
    return next_inline_regions(shard.machine->reader(), cursor, idle_before);
  }
  // A part for each extent.
  ConsolidateRegions plan(const ReadContext& state) {
    ConsolidateRegions op;
    RegionCursor cursor;
    for (const QueuedRegion& region : next_inline_regions(state, cursor, kAllIdle)) {
      const RegionWork work = plan_inline_region(state, region, shard.stamp()).value();
      ConsolidateRegions::Item& item = op.items.emplace_back(region, work.is_complete);
      for (const Extent& old : work.extents)
        item.parts.push_back({digest_of_extents({old}), {chunk_at(old.offset, old.length)}});
    }
    return op;
  }
  ConsolidateRegions plan() { return plan(shard.machine->reader()); }
  u64 inline_bytes() { return shard.ask(ShardUsage{})->inline_bytes; }

  void make_tiered() {
    ASSERT_TRUE(
        shard.run(TellTierPolicy{shard.ask(GetAttributes{file})->inode.volume, {TierUse::tiered, 1}}));
  }
  ConsolidateRegions plan_as_optional() {
    ConsolidateRegions op = plan();
    op.optional_at = shard.stamp();
    return op;
  }

  static inline ChunkDeltas last_deltas;
  OneShard shard;
  InodeId file;
};

TEST_F(InlineRegions, a_small_write_reads_as_many_rows_in_a_tebibyte_as_in_a_gibibyte) {
  upgrade();
  std::vector<u64> rows;
  for (const u64 size : {1_GiB, 1024_GiB}) {
    fill_with_chunks(size);
    write(size / 2 + 1_MiB, 100);
    const CountingReader reader(shard.machine->reader());
    ASSERT_TRUE(shard.run(plan(reader)));
    rows.push_back(reader.rows);
    EXPECT_EQ(inline_bytes(), 0u);
  }
  EXPECT_EQ(rows[0], rows[1]);
  EXPECT_LT(rows[1], 20u);
}

TEST_F(InlineRegions, only_a_large_region_is_due_while_it_is_written) {
  upgrade();
  for (int i = 0; i < 100; ++i) write(0, 8_KiB);
  EXPECT_TRUE(due(Hlc{}).empty());
  for (u64 at = 0; at < kBusyRegionInlineBytes; at += 8_KiB) write(at, 8_KiB);
  EXPECT_EQ(due(Hlc{}).size(), 1u);
}

TEST_F(InlineRegions, an_append_during_the_work_stays_queued_and_the_attributes_stay) {
  upgrade();
  write(0, 8_KiB);
  const ConsolidateRegions op = plan();
  write(8_KiB, 100);
  const Buffer before = wire::encode(*shard.ask(GetAttributes{file}));
  EXPECT_TRUE(shard.run(op)->skipped.empty());
  EXPECT_EQ(wire::encode(*shard.ask(GetAttributes{file})), before);
  EXPECT_EQ(inline_bytes(), 100u);
  ASSERT_TRUE(shard.run(plan()));
  EXPECT_EQ(inline_bytes(), 0u);
  EXPECT_TRUE(due().empty());
}

TEST_F(InlineRegions, an_overwrite_or_truncation_during_the_work_holds_up_only_its_part) {
  upgrade();
  for (u64 at = 0; at < 24_KiB; at += 8_KiB) write(at, 8_KiB);
  const ConsolidateRegions op = plan();
  write(0, 8_KiB, 'b');
  ASSERT_TRUE(shard.run(SetAttributes{.inode = file, .size = 16_KiB}));
  EXPECT_EQ(shard.run(op)->skipped.size(), 1u);
  const std::vector<Extent> now = shard.ask(GetExtents{file, 0, 1_MiB})->extents;
  ASSERT_EQ(now.size(), 2u);
  EXPECT_EQ(now[0].content.index(), 0u);
  EXPECT_EQ(now[1], chunk_at(8_KiB, 8_KiB));
  EXPECT_EQ(due().size(), 1u);
}

TEST_F(InlineRegions, what_was_written_under_tier_cache_stays_required) {
  upgrade();
  write(0, 100);
  make_tiered();
  write(100, 100);
  ASSERT_TRUE(shard.run(plan_as_optional()));
  EXPECT_FALSE(last_deltas.is_optional);
  file = shard.run(Create{kRootInode, "later"})->inode.id;
  write(0, 100);
  ASSERT_TRUE(shard.run(plan_as_optional()));
  EXPECT_TRUE(last_deltas.is_optional);
}

TEST_F(InlineRegions, a_chunk_that_a_backup_may_hold_since_the_plan_is_not_replaced) {
  upgrade();
  make_tiered();
  file = shard.run(Create{kRootInode, "later"})->inode.id;
  commit({chunk_at(0, 100)});
  write(100, 100);
  const ConsolidateRegions op = plan_as_optional();
  ASSERT_TRUE(shard.run(LogChanges{1, 0, hlc_after(shard.stamp(), 3000)}));
  shard.milliseconds += 3000;
  EXPECT_EQ(shard.run(op)->skipped.size(), 1u);
  write(100, 100);
  EXPECT_TRUE(shard.run(plan_as_optional())->skipped.empty());
}

TEST_F(InlineRegions, small_neighbours_join_and_large_ones_do_not) {
  upgrade();
  commit({chunk_at(0, 100), chunk_at(100, 100), chunk_at(300, 100), chunk_at(500, 64_KiB)});
  write(200, 100);
  write(400, 100);
  const RegionWork work = plan_inline_region(shard.machine->reader(), due().at(0), shard.stamp()).value();
  std::vector<u64> offsets;
  for (const Extent& extent : work.extents) offsets.push_back(extent.offset);
  EXPECT_EQ(offsets, (std::vector<u64>{100, 200, 300, 400}));
}

TEST_F(InlineRegions, what_older_releases_left_is_queued_in_bounded_steps) {
  for (u64 at = 0; at < 400_MiB; at += 2_MiB) write(at, 8_KiB);
  EXPECT_TRUE(due().empty());
  upgrade();
  int steps = 0;
  for (QueueListedFiles op; has_listed_files(shard.machine->reader()); ++steps) {
    write(400_MiB + steps, 1);  // the file is never idle
    op = shard.run(op).value();
  }
  EXPECT_GT(steps, 2);
  ASSERT_TRUE(shard.run(plan()));
  EXPECT_EQ(inline_bytes(), 0u);
  EXPECT_TRUE(due().empty());
}

TEST_F(InlineRegions, a_purged_or_emptied_file_leaves_no_row) {
  upgrade();
  write(kRegionBytes, 100);
  ASSERT_TRUE(shard.run(SetAttributes{.inode = file, .size = 0}));
  ASSERT_TRUE(shard.run(plan()));
  write(0, 100);
  ASSERT_TRUE(shard.run(Unlink{kRootInode, "f"}));
  ASSERT_TRUE(shard.run(PurgeInodes{{file}}));
  EXPECT_TRUE(due().empty());
}

TEST(GrowthLimits, a_node_full_of_metadata_counts_alone_and_those_that_others_fill_as_a_majority) {
  const std::vector voters{NodeId{1}, NodeId{2}, NodeId{3}};
  const runtime::Instant now{};
  GrowthLimit limit;
  EXPECT_FALSE(limit.hear({NodeId{4}, 0}, voters, now).is_refusing);
  EXPECT_FALSE(limit.hear({NodeId{1}, 0, true}, voters, now).is_refusing);
  EXPECT_TRUE(limit.hear({NodeId{2}, 0, true}, voters, now).is_refusing);
  EXPECT_FALSE(limit.hear({NodeId{2}, kAnyGrowthRate}, voters, now).is_refusing);
  EXPECT_TRUE(limit.hear({NodeId{3}, 0}, voters, now + 1min).is_refusing);
  EXPECT_FALSE(limit.is_full(now + 2min)) << "a node that is down limits nothing";
}

}  // namespace inline_regions_test
}  // namespace claudefs::meta::testing
