// Goal: once a volume with tier=cache refers to a chunk, every segment that holds it must be uploaded.
// Method: the commands of the index and the segment table, in the orders that background tasks can race.
#include "data/detail/tier/required.h"

#include <gtest/gtest.h>

#include "data/detail/background/repack.h"
#include "data/tests/service_rig.h"
#include "meta/session_volume.h"

namespace claudefs::data::required_test {

constexpr VolumeId kTiered{5}, kCached{6};
constexpr ShardId kShard{0};

struct Required : ::testing::Test {
  Required() {
    shards.more = &all_commands();
    raise_level(shards.shard(kShard), meta::kRequiredContentLevel);
    call(meta::TellTierPolicy{kTiered, {meta::TierUse::tiered, 86400}});
    for (const SegmentRecord& record :
         call(GrantSegments{SessionId{meta::session_bits_of(kTiered)}, 3, {}}).records)
      places.push_back({record.id, 0, 100});
    refer(kTiered);
  }
  template <class Op>
  typename Op::Reply call(Op op) {
    now = meta::hlc_after(now, 1000);
    return wire::decode<typename Op::Reply>(shards.call(kShard, Op::kKind, wire::encode(op), now).value())
        .value();
  }
  void refer(VolumeId volume) {
    call(meta::ChunkDeltas{{{hash, 1, places[0], 4096}}, volume, volume == kTiered});
  }
  void move(std::size_t from, std::size_t to) {
    call(MoveChunks{{{hash, places[from], places[to]}}, Hlc{~u64{0}}});
  }
  bool is_required(std::size_t place) {
    const meta::ReadContext& state = shards.shard(kShard);
    return data::is_required(state, state.load<SegmentRecord>(segment_key(places[place].segment)).value());
  }

  MiniShards shards{1};
  Hlc now{};
  codec::ChunkHash hash{};
  std::vector<Location> places;
};

TEST_F(Required, AMoveThatWasPlannedBeforeTheReferenceInheritsIt) {
  EXPECT_FALSE(is_required(0));
  refer(kCached);
  EXPECT_TRUE(is_required(0));
  EXPECT_FALSE(is_required(1));
  move(0, 1);
  EXPECT_TRUE(is_required(1));
  EXPECT_EQ(last_unrequired_move(shards.shard(kShard)), Hlc{});
}

TEST_F(Required, AMoveThatOvertakesTheReferenceMakesEarlierBackupsIncomplete) {
  const Hlc backup = meta::hlc_after(now, 500);
  move(0, 1);
  EXPECT_FALSE(is_required(1));
  refer(kCached);
  EXPECT_TRUE(is_required(1));
  EXPECT_FALSE(is_required(0));
  EXPECT_GT(last_unrequired_move(shards.shard(kShard)), backup);
}

TEST_F(Required, TheSendersPolicyCounts) {
  call(meta::TellTierPolicy{kCached, {meta::TierUse::tiered, 86400}});
  refer(kCached);
  EXPECT_TRUE(is_required(0));
}

TEST_F(Required, AMoveOutOfARequiredSegmentMarksTheChunkAlsoUnderTierOff) {
  call(RequireSegments{{places[0].segment}});
  call(meta::TellTierPolicy{kTiered, {meta::TierUse::off}});
  const meta::ReadContext& state = shards.shard(kShard);
  const KeptAs kept =
      into_batches(&state, {state.load<SegmentRecord>(segment_key(places[0].segment)).value()}, now)
          .at(0)
          .kept;
  EXPECT_EQ(call(FindOptionalChunks{{hash}}).segments, std::vector{places[0].segment});
  call(MoveChunks{{{hash, places[0], places[1]}}, Hlc{~u64{0}}, kept.is_required()});
  EXPECT_TRUE(call(FindOptionalChunks{{hash}}).segments.empty());
  call(meta::TellTierPolicy{kTiered, {meta::TierUse::tiered, 86400}});
  EXPECT_TRUE(is_required(1));
}

TEST_F(Required, ADeltaFromARequiredSegmentRequiresItsBase) {
  codec::ChunkHash base{};
  base.bytes[0] = std::byte{1};
  call(meta::ChunkDeltas{{{base, 1, places[2], 4096}}, kTiered, true});
  call(ReduceChunks{{{hash, places[0], {places[1].segment, 0, 10}, base}}, Hlc{~u64{0}}, true});
  EXPECT_TRUE(is_required(1));
  EXPECT_TRUE(is_required(2));
}

TEST_F(Required, TierOffOverridesIt) {
  refer(kCached);
  call(meta::TellTierPolicy{kTiered, {meta::TierUse::off}});
  EXPECT_FALSE(is_required(0));
}

}  // namespace claudefs::data::required_test
