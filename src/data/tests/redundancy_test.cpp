// Goal: the redundancy that a volume asks for holds for all its data, wherever it is and whoever wrote it:
// new, in journals, sealed, compacted, and also stored by another volume that asks for less. Method: a
// cluster of fakes with real services that loses nodes; then the commands one by one.
#include <gtest/gtest.h>

#include <bit>

#include "codec/erasure.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/wanted.h"
#include "data/tests/service_rig.h"
#include "meta/session_volume.h"

namespace claudefs::data {
namespace redundancy_test {

using namespace std::chrono_literals;

constexpr Redundancy kThreeCopies{1, 2};
constexpr Layout kCopied{1, 2};
constexpr VolumeId kVolume{5};

struct Rig : ServiceRig {
  explicit Rig(u16 count, Redundancy wanted = kThreeCopies) : ServiceRig(count) {
    shards.more = &all_commands();
    codec::DomainKey key;
    key.bytes[0] = std::byte{42};
    const SessionId session{7 | meta::session_bits_of(kVolume)};
    io = ChunkIo::create({env, client, router, session, key}, {});
    ask_for(wanted);
  }
  void ask_for(Redundancy wanted) {
    wanted_ = wanted;
    for (u16 i = 0; i < shards.count(); ++i)
      CFS_CHECK(shards.call(ShardId{i}, meta::TellRedundancy{kVolume, wanted}, now()).has_value());
  }
  Hlc now() { return hlc_of(env.wall_now()); }
  // Does the same as the commit of a file in the volume that asks for it.
  void refer_to(const StoredChunks& stored) {
    refer(stored);
    if (wanted_.parity_shards < 2) return;
    for (const StoredChunk& chunk : stored.chunks) {
      const ShardId home = meta::shard_of_chunk(chunk.ref.hash, shards.count());
      CFS_CHECK(shards.call(home, meta::WantChunks{wanted_, {chunk.ref.hash}}, now()).has_value());
    }
  }
  StoredChunks store(const std::vector<Buffer>& plain) {
    const Result<StoredChunks> stored = wait(io->store(plain));
    CFS_CHECK(stored.has_value());
    refer_to(*stored);
    return *stored;
  }
  SegmentRecord row_of(const StoredChunk& chunk) {
    return shards.segment(shards.chunk(chunk.ref.hash)->location.segment);
  }
  // Reads the data once for each set of so many failed nodes.
  void expect_survives(const std::vector<Buffer>& plain, const StoredChunks& stored, int failures) {
    for (u32 mask = 0; mask < 1u << nodes.size(); ++mask) {
      if (std::popcount(mask) != failures) continue;
      for (u16 id = 1; id <= nodes.size(); ++id) node(id).down = (mask >> (id - 1) & 1) != 0;
      expect_reads(plain, stored);
    }
    for (auto& [id, one] : nodes) one->down = false;
  }

 private:
  Redundancy wanted_;
};

TEST(Redundancy, ALayoutFitsTheNodesAndKeepsItsParityAsLongAsItCan) {
  for (u8 k = 1; k <= codec::kMaxDataShards; ++k)
    for (u8 m = 1; m <= codec::kMaxParityShards; ++m)
      for (std::size_t nodes = 2; nodes <= 24; ++nodes) {
        const Layout layout = *widest_layout(Redundancy{k, m}, nodes, 24);
        // Other volumes may refer to the same chunks, and expect the redundancy that the number of nodes
        // gives.
        const std::size_t parity = std::max(m, policy_layout(nodes).parity_shards);
        ASSERT_EQ(layout.parity_shards, std::min(parity, nodes - 1));
        ASSERT_EQ(layout.data_shards, std::min<std::size_t>(k, nodes - layout.parity_shards));
        ASSERT_EQ(journals_for({k, m}, nodes), std::min<std::size_t>(nodes, m + 1));
      }
  EXPECT_FALSE(widest_layout(kThreeCopies, 1, 4));
  EXPECT_EQ(widest_layout(Redundancy{}, 5, 5), (Layout{2, 1}));
}

TEST(Redundancy, LargeWritesSurviveWhatIsAskedFor) {
  Rig rig(5);
  const std::vector<Buffer> plain = noises(8, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  EXPECT_EQ(rig.segment_of(stored).layout, kCopied);
  rig.expect_survives(plain, stored, 2);
}

TEST(Redundancy, LittleWritesSurviveItFromTheMomentTheyAreAnswered) {
  Rig rig(4);
  const std::vector<Buffer> plain = noises(3, 6000, 1);
  const StoredChunks stored = rig.store(plain);
  EXPECT_EQ(rig.segment_of(stored).journals.size(), 3u);
  rig.expect_survives(plain, stored, 2);
  rig.world.run_for(10s);
  EXPECT_EQ(rig.segment_of(stored).layout, kCopied);
  rig.expect_survives(plain, stored, 2);
}

TEST(Redundancy, WhatNodesThatAreAwayLeaveOwingIsRepaired) {
  Rig rig(3);
  rig.set_down(3, true);
  const std::vector<Buffer> plain = noises(8, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  EXPECT_EQ(rig.segment_of(stored).layout, (Layout{1, 1}));
  EXPECT_FALSE(rig.healthy());
  rig.set_down(3, false);
  rig.world.run_for(30s);
  EXPECT_EQ(rig.segment_of(stored).layout, kCopied);
  EXPECT_TRUE(rig.healthy());
  rig.expect_survives(plain, stored, 2);
}

TEST(Redundancy, CompactionKeepsIt) {
  Rig rig(5);
  const std::vector<Buffer> plain = noises(80, 60'000, 1);
  const StoredChunks stored = rig.store(plain);
  StoredChunks gone;
  for (std::size_t i = 0; i < stored.chunks.size(); i += 2) gone.chunks.push_back(stored.chunks[i]);
  rig.refer(gone, -1);
  const SegmentId before = rig.row_of(stored.chunks[1]).id;
  // The layout must be right at every moment, not only after a repair.
  for (int step = 0; step < 800; ++step) {
    rig.world.run_for(50ms);
    for (std::size_t i = 1; i < stored.chunks.size(); i += 2)
      ASSERT_EQ(rig.row_of(stored.chunks[i]).layout, kCopied) << i << " after " << step;
  }
  EXPECT_NE(rig.row_of(stored.chunks[1]).id, before);
}

TEST(Redundancy, AVolumeThatAsksForMoreGetsItForWhatIsThere) {
  Rig rig(5, {});
  const std::vector<Buffer> plain = noises(8, 90'000, 1), little = noises(3, 6000, 100);
  const StoredChunks stored = rig.store(plain), small = rig.store(little);
  rig.world.run_for(20s);
  EXPECT_EQ(rig.segment_of(stored).layout, (Layout{2, 1}));
  const u64 written = rig.io->stats().stored_bytes;
  rig.ask_for(kThreeCopies);
  rig.store(plain);
  rig.store(little);
  EXPECT_EQ(rig.io->stats().stored_bytes, written);
  rig.world.run_for(20s);
  EXPECT_TRUE(rig.healthy());
  rig.expect_survives(plain, stored, 2);
  rig.expect_survives(little, small, 2);
}

TEST(Redundancy, WritersFollowAChange) {
  Rig rig(5, {});
  rig.store(noises(3, 6000, 1));
  rig.ask_for(kThreeCopies);
  rig.world.run_for(3s);
  const StoredChunks stored = rig.store(noises(3, 6000, 100));
  EXPECT_EQ(rig.segment_of(stored).journals.size(), 3u);
}

// --- the commands ---

codec::ChunkHash hash_of(u8 n) {
  codec::ChunkHash hash;
  hash.bytes[0] = std::byte{n};
  return hash;
}

struct Commands {
  MiniShards shards{4};
  Hlc now = later(Hlc{}, 1h);
  std::vector<SegmentId> segments;

  Commands() {
    shards.more = &all_commands();
    for (auto result = shards.call(ShardId{1}, GrantSegments{SessionId{1}, 4, {}}, now);
         const SegmentRecord& record : result->records)
      segments.push_back(record.id);
  }
  Location at(u8 n, std::size_t segment, u32 length = 1000) { return {segments[segment], n * 1000u, length}; }
  ShardId home(u8 n) { return meta::shard_of_chunk(hash_of(n), 4); }
  void refer(u8 n, std::size_t segment) {
    ASSERT_TRUE(shards.call(home(n), meta::ChunkDeltas{{{hash_of(n), 1, at(n, segment), 4096}}}, now));
  }
  void want(u8 n, Redundancy redundancy) {
    ASSERT_TRUE(shards.call(home(n), meta::WantChunks{redundancy, {hash_of(n)}}, now));
  }
  Redundancy wanted(std::size_t segment) { return wanted_of(shards.shard(ShardId{1}), segments[segment]); }
};

TEST(Redundancy, ASegmentIsToSurviveTheMostThatIsWantedOfWhatItHolds) {
  Commands c;
  c.refer(1, 0);
  c.refer(2, 0);
  EXPECT_FALSE(c.wanted(0).is_set());
  c.want(1, kThreeCopies);
  EXPECT_EQ(c.wanted(0), kThreeCopies);
  c.want(2, {4, 3});
  EXPECT_EQ(c.wanted(0), (Redundancy{4, 3}));
  c.want(1, {8, 2});
  EXPECT_EQ(c.wanted(0), (Redundancy{4, 3}));
  c.want(9, kThreeCopies);  // there is no such chunk
  // The rows go together with their chunks and segments.
  EXPECT_TRUE(c.shards.call(ShardId{1}, SegmentDelta{c.segments[0], -2000}, c.now));
  SealSegments seal;
  seal.segments.push_back({c.segments[0], 1, {1, 0}, {NodeId{1}}, 5000});
  ASSERT_TRUE(c.shards.call(ShardId{1}, seal, c.now));
  c.now = later(c.now, 1h);
  RemoveSegments remove;
  remove.safe = later(c.now, -1s);
  remove.segments = {c.segments[0]};
  ASSERT_EQ(c.shards.call(ShardId{1}, remove, c.now)->records.size(), 1u);
  EXPECT_FALSE(c.wanted(0).is_set());
}

TEST(Redundancy, ItMovesWithTheChunk) {
  Commands c;
  c.refer(1, 0);
  c.want(1, kThreeCopies);
  MoveChunks move;
  move.moves.push_back({hash_of(1), c.at(1, 0), c.at(1, 1)});
  move.valid_until = later(c.now, 1min);
  ASSERT_TRUE(c.shards.call(c.home(1), move, c.now));
  EXPECT_EQ(c.wanted(1), kThreeCopies);
}

TEST(Redundancy, WhatAChunkBuildsOnLiesAsWellAsTheChunk) {
  for (const bool before : {true, false}) {
    SCOPED_TRACE(before);
    Commands c;
    c.refer(1, 0);
    c.refer(2, 1);
    if (before) c.want(1, kThreeCopies);
    ASSERT_TRUE(c.shards.call(c.home(2), PinBases{{hash_of(2)}}, c.now)->bases.at(0).pinned);
    ReduceChunks reduce;
    reduce.forms.push_back({hash_of(1), c.at(1, 0), c.at(1, 2, 100), hash_of(2)});
    reduce.valid_until = later(c.now, 1min);
    ASSERT_NE(c.shards.call(c.home(1), reduce, c.now)->saved_bytes, 0u);
    if (!before) {
      EXPECT_FALSE(c.wanted(1).is_set());
      c.want(1, kThreeCopies);
    }
    EXPECT_EQ(c.wanted(1), kThreeCopies);
    EXPECT_EQ(c.wanted(2), kThreeCopies);
  }
}

}  // namespace redundancy_test
}  // namespace claudefs::data
