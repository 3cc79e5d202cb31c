// Goal: background work follows changes and not the amount stored, and the index always equals what the
// segment table calls for. ServiceRig also compares the two after every other test.
#include "data/detail/index/segment_index.h"

#include "data/detail/index/placement.h"
#include "data/detail/index/wanted.h"
#include "data/detail/space/move_targets.h"
#include "data/tests/tier_rig.h"

namespace claudefs::data {
namespace segment_index_test {

using namespace std::chrono_literals;

constexpr u32 kLength = 2_MiB;
const ShardId kShard{0};

SegmentRecord full_segment(meta::ApplyContext& shard, std::vector<NodeId> nodes, VolumeId volume = {}) {
  SegmentRecord record;
  record.id = make_segment_id(SiteId{0}, shard.shard(), shard.next("segment"));
  record.state = SegmentState::sealed;
  record.owner = SessionId{1 | meta::session_bits_of(volume)};
  record.layout = {2, 1};
  record.generation = 1;
  record.nodes = std::move(nodes);
  record.live_bytes = record.indexed_bytes = record.length = kLength;
  record.ever_live = record.reduced = true;
  return record;
}

// Half of the segments are on flash, in a volume that stays there. The others are only in the object store.
u64 rows_read_while_idle(u32 segments) {
  tier_test::Rig rig;
  rig.write_into_volume({meta::TierUse::off});
  rig.world.run_for(5s);
  MiniShard& shard = rig.shards.shard(kShard);
  for (u32 i = 0; i < segments; ++i) {
    SegmentRecord record = full_segment(shard, {NodeId{1}, NodeId{2}, NodeId{3}}, rig.volume);
    record.live_bytes -= i % 50 == 0 ? kLength / 4 : 0;  // too little garbage to be worth compacting
    if (i % 2 == 1) leave_flash(record);
    put_segment(shard, record);
    if (i % 2 == 1) put_stored(shard, record.id, {BlobId{1 + i / 64}, 0, kLength});
    for (std::size_t strip = 0; strip < record.nodes.size(); ++strip)
      rig.node(record.nodes[strip].value).shards.shards[record.key_of(strip)] = {};
  }
  rig.world.run_for(90s);  // the checks that follow a start
  const u64 before = shard.rows_read;
  rig.world.run_for(5min);  // with one audit
  const u64 rows = shard.rows_read - before;
  EXPECT_TRUE(rig.healthy());
  EXPECT_EQ(rig.status().segment_bytes, u64{segments} * kLength);
  EXPECT_EQ(rig.status().away_bytes, u64{segments / 2} * kLength);
  return rows;
}

TEST(SegmentIndex, AnIdleLeaderReadsNoMoreRowsAtTenTimesTheSize) {
  const u64 small = rows_read_while_idle(1200), large = rows_read_while_idle(12'000);
  EXPECT_LE(large, small + small / 100);
  EXPECT_LT(large, 12'000u) << "less than one scan of the table in five minutes";
}

TEST(SegmentIndex, TheLeadersOfANodeShareOneRateForTheirScans) {
  ServiceRig rig(3);
  rig.world.run_for(5s);
  for (u16 i = 0; i < rig.shards.count(); ++i)
    for (int n = 0; n < 3000; ++n) {
      MiniShard& shard = rig.shards.shard(ShardId{i});
      SegmentRecord record = full_segment(shard, {});
      leave_flash(record);
      put_segment(shard, record);
    }
  const auto take_rows = [&] {
    u64 sum = 0;
    for (u16 i = 0; i < rig.shards.count(); ++i)
      sum += std::exchange(rig.shards.shard(ShardId{i}).rows_read, 0);
    return sum;
  };
  take_rows();
  int busy = 0;
  for (int step = 0; step < 3000; ++step) {  // includes the second check after the start
    rig.world.run_for(10ms);
    if (take_rows() > 900) ++busy;
  }
  EXPECT_GT(busy, 2 * rig.shards.count()) << "only the first of three pages is read at once";
}

// Changes a random segment in one of the ways that commands do.
void change_at_random(MiniShard& shard, std::mt19937_64& random) {
  const std::vector<SegmentRecord> all = load_segments(shard, {}, 1000);
  if (all.empty() || random() % 5 == 0) {
    (void)apply_grant_segments(shard,
                               {SessionId{1 | meta::session_bits_of(VolumeId{u32(random() % 3)})}, 1, {}});
    return;
  }
  SegmentRecord record = all[random() % all.size()];
  record.changed = later(Hlc{}, 1s * static_cast<i64>(random() % 100));
  switch (random() % 8) {
    case 0:
      return remove_segment(shard, record.id);
    case 1:
      return forget_stored(shard, record.id);
    case 2:
      if (record.is_final()) put_stored(shard, record.id, {BlobId{1 + random() % 4}, 0, kLength});
      return;
    case 3:
      (void)apply_want_segments(shard, {{2, static_cast<u8>(1 + random() % 3)}, {record.id}});
      return;
    case 4:
      leave_flash(record);
      break;
    case 5:
      record.state = SegmentState::sealed;
      record.layout = {1, 1};
      record.nodes = {NodeId{static_cast<u16>(1 + random() % 3)}, NodeId{4}};
      record.length = kLength;
      record.reduced = random() % 2 == 0;
      break;
    default:
      record.live_bytes = random() % 4 == 0 ? 0 : static_cast<i64>(random() % kLength);
      record.indexed_bytes += record.live_bytes;
  }
  put_segment(shard, record);
}

std::optional<std::string> migrate_under_changes(u64 seed) {
  std::mt19937_64 random(seed);
  MiniShard shard(kShard, 1);
  for (int i = 0; i < 100; ++i) change_at_random(shard, random);
  EXPECT_FALSE(apply_index_segments(shard, {})) << "older replicas would not maintain it";
  raise_level(shard, 3);
  for (int i = 0; i < 200; ++i) {
    if (i % 10 == 0) EXPECT_TRUE(apply_index_segments(shard, {3}));
    change_at_random(shard, random);
    if (auto wrong = i % 5 == 0 ? segment_index_error(shard) : std::nullopt) return wrong;
  }
  EXPECT_TRUE(apply_index_segments(shard, {}));
  EXPECT_TRUE(shard.load<SegmentIndexHead>(kIndexHeadKey)->is_complete());
  if (auto wrong = segment_index_error(shard)) return wrong;
  for (const SegmentRecord& record : load_segments(shard, {}, 1000)) remove_segment(shard, record.id);
  EXPECT_TRUE(load_groups(shard).empty() && load_volume_sums(shard).empty());
  return segment_index_error(shard);
}

TEST(SegmentIndex, MigratesInStepsWhileTheTableChanges) {
  for (u64 seed = 1; seed <= 5; ++seed) EXPECT_EQ(migrate_under_changes(seed), std::nullopt) << seed;
}

TEST(SegmentIndex, Level5AddsTheRestripeQueueWhileTheTableChanges) {
  for (u64 seed = 1; seed <= 6; ++seed) {
    std::mt19937_64 random(seed);
    MiniShard shard(kShard, 1);
    for (int i = 0; i < 100; ++i) change_at_random(shard, random);
    put_segment(shard, full_segment(shard, {NodeId{1}, NodeId{2}, NodeId{3}}));
    raise_level(shard, 4);
    ASSERT_TRUE(apply_index_segments(shard, {seed % 2 == 0 ? 512u : 5u}));
    EXPECT_FALSE(next_partition(shard, SegmentQueue::restripe, 0)) << "older replicas would not maintain it";
    raise_level(shard, 5);
    for (int i = 0; i < 100; ++i) {
      if (i % 10 == 0)
        ASSERT_TRUE(apply_index_segments(shard, {.segments_max = 3, .discard = i == 70 && seed > 4}));
      change_at_random(shard, random);
      ASSERT_EQ(segment_index_error(shard), std::nullopt) << seed;
    }
    ASSERT_TRUE(apply_index_segments(shard, {}));
    const u64 before = load_stripe_classes(shard)[{1, {2, 1}, {}}];
    put_segment(shard, full_segment(shard, {NodeId{1}, NodeId{2}, NodeId{3}}));
    EXPECT_EQ((load_stripe_classes(shard)[{1, {2, 1}, {}}]), before + kLength);
    for (const SegmentRecord& record : load_segments(shard, {}, 1000)) remove_segment(shard, record.id);
    EXPECT_TRUE(load_stripe_classes(shard).empty());
  }
}

TEST(SegmentIndex, RepairWorksBeforeAndAfterTheMigration) {
  ServiceRig rig(5, 1, kScrubEvery, kReduceAfter, {}, {}, 2);
  const std::vector<Buffer> plain = noises(100, 64_KiB, 1);
  const StoredChunks stored = rig.store(plain);
  for (const u32 level : {2, 3}) {
    for (u16 i = 0; i < rig.shards.count(); ++i) raise_level(rig.shards.shard(ShardId{i}), level);
    rig.world.run_for(20s);
    EXPECT_EQ(rig.shards.shard(kShard).get(kIndexHeadKey).has_value(), level == 3);
    const std::vector<NodeId> holders = rig.segment_of(stored).nodes;
    rig.set_down(std::ranges::max(holders).value, true);
    rig.world.run_for(5s);
    EXPECT_GT(rig.status().at_risk, 0u);
    rig.world.run_for(90s);
    EXPECT_EQ(rig.status().at_risk, 0u);
    rig.expect_reads(plain, stored);
  }
}

TEST(SegmentIndex, TheAuditRebuildsOneThatLacksAnEntry) {
  ServiceRig rig(3);
  const SegmentId segment = rig.segment_of(rig.store(noises(40, 64_KiB, 1))).id;
  rig.world.run_for(20s);
  MiniShard& shard = rig.shards.shard(shard_of(segment));
  shard.rows.erase(shard.rows.lower_bound(queue_prefix(SegmentQueue::placement)));
  ASSERT_NE(segment_index_error(shard), std::nullopt);
  rig.world.run_for(5min);
  EXPECT_TRUE(shard.load<SegmentIndexHead>(kIndexHeadKey)->is_complete());
  EXPECT_EQ(segment_index_error(shard), std::nullopt);
}

// --- copysets ---

std::vector<NodeId> first_nodes(u16 count) {
  std::vector<NodeId> nodes;
  for (u16 i = 1; i <= count; ++i) nodes.push_back(NodeId{i});
  return nodes;
}
std::vector<NodeId> sorted(std::vector<NodeId> nodes) {
  std::ranges::sort(nodes);
  return nodes;
}

TEST(Copysets, FewSetsOfThreeFailedNodesLoseData) {
  const std::vector<NodeId> nodes = first_nodes(100);
  std::set<std::vector<NodeId>> copysets;
  std::map<NodeId, int> load;
  for (u64 n = 1; n <= 4000; ++n) {
    const std::vector<NodeId> holders = sorted(choose_nodes(SegmentId{n}, nodes, 6));
    ASSERT_EQ(std::ranges::adjacent_find(holders), holders.end());
    copysets.insert(holders);
    for (const NodeId node : holders) ++load[node];
  }
  std::set<std::array<NodeId, 3>> fatal;
  for (const std::vector<NodeId>& set : copysets)
    for (std::size_t a = 0; a < 6; ++a)
      for (std::size_t b = a + 1; b < 6; ++b)
        for (std::size_t c = b + 1; c < 6; ++c) fatal.insert({set[a], set[b], set[c]});
  EXPECT_LE(copysets.size(), 400u);
  EXPECT_LT(fatal.size(), 161'700u * 26 / 1000);
  for (const NodeId node : nodes) EXPECT_NEAR(load[node], 240, 90) << node.value;
}

TEST(Copysets, FollowSizesAndRacks) {
  const std::vector<NodeId> nodes = first_nodes(30);
  std::map<NodeId, u64> sizes;
  cluster::Racks racks;
  for (const NodeId node : nodes) {
    sizes[node] = node.value <= 10 ? 200 : 100;
    racks[node] = std::to_string(node.value % 6);
  }
  int on_large = 0;
  for (u64 n = 1; n <= 1000; ++n) {
    for (const NodeId node : choose_nodes(SegmentId{n}, nodes, 6, sizes))
      on_large += node.value <= 10 ? 1 : 0;
    ASSERT_EQ(cluster::most_in_a_rack(choose_nodes(SegmentId{n}, nodes, 6, sizes, racks), racks), 1u);
  }
  EXPECT_NEAR(on_large, 3000, 300);
}

TEST(Copysets, RepairDoesNotMultiplyThem) {
  std::vector<NodeId> nodes = first_nodes(30);
  std::map<SegmentId, std::vector<NodeId>> holders;
  for (u64 n = 1; n <= 1000; ++n) holders[SegmentId{n}] = choose_nodes(SegmentId{n}, nodes, 6);
  for (const NodeId dead : {NodeId{3}, NodeId{17}}) {
    std::erase(nodes, dead);
    for (auto& [segment, kept] : holders) {
      if (std::erase(kept, dead) == 0) continue;
      const std::vector<NodeId> more = choose_replacements(segment, kept, nodes, 1, {}, {});
      ASSERT_EQ(more.size(), 1u);
      ASSERT_EQ(std::ranges::count(kept, more[0]), 0);
      kept.push_back(more[0]);
    }
  }
  std::set<std::vector<NodeId>> copysets;
  for (const auto& [segment, set] : holders) copysets.insert(sorted(set));
  EXPECT_LE(copysets.size(), 120u);
}

// 30 nodes grow to 40. Returns the number of copysets afterwards, with those of new segments.
std::size_t copysets_after_growth(MoveTargets targets) {
  std::vector<std::vector<NodeId>> segments;
  for (const std::set<NodeId>& set : all_copysets(first_nodes(30), 6, {}, {}))
    segments.insert(segments.end(), 40, std::vector(set.begin(), set.end()));
  std::vector<NodeRoom> rooms;
  for (const NodeId node : first_nodes(40)) rooms.push_back({node, 0, 2000});
  for (const std::vector<NodeId>& holders : segments)
    for (const NodeId node : holders) ++rooms[node.value - 1].used;
  BalancePlan plan = plan_balance(rooms, 6, 0);
  for (const bool may_add : {false, true}) {
    targets.may_add_copysets = may_add;
    for (std::vector<NodeId>& holders : segments)
      for (std::size_t i = 0; i < holders.size(); ++i)
        if (const std::optional<NodeId> to = targets.choose(holders, i, plan)) {
          --plan.give.at(std::exchange(holders[i], *to));
          --plan.take.at(*to);
        }
  }
  for (const auto& [node, left] : plan.take) EXPECT_LT(left, 100u) << node.value;
  Copysets all = all_copysets(first_nodes(40), 6, {}, {});
  for (const std::vector<NodeId>& holders : segments) all.emplace(holders.begin(), holders.end());
  return all.size();
}

TEST(Copysets, BalancingAddsFew) {
  const Copysets ring = all_copysets(first_nodes(40), 6, {}, {});
  for (u64 n = 1; n <= 100; ++n) {
    const std::vector<NodeId> holders = choose_nodes(SegmentId{n}, first_nodes(40), 6);
    ASSERT_TRUE(ring.contains({holders.begin(), holders.end()}));
  }
  const std::size_t with = copysets_after_growth({.copysets = ring}), without = copysets_after_growth({});
  RecordProperty("copysets", fmt::format("{} against {}", with, without));
  EXPECT_LT(with, without * 3 / 4);
}

}  // namespace segment_index_test
}  // namespace claudefs::data
