// Goal: after a restore, writers store again exactly what cannot be read. Method: a cluster of fakes with
// real services, which forgets its flash and some of its objects.
#include "data/restore.h"
#include "data/tests/tier_rig.h"

namespace claudefs::data::tier_test {

struct ReducingRig : StoreOfRig, ServiceRig {
  ReducingRig() : ServiceRig(3, 1, kScrubEvery, 3s, [this] { return store_; }) {
    store_ = std::make_shared<MemoryObjects>(env);
    shards.more = &all_commands();
    give_key();
  }
  StoredChunks upload(const std::vector<Buffer>& plain) {
    StoredChunks stored = store(plain);
    world.run_for(15min);
    return stored;
  }
  void forget_objects_of(const StoredChunks& stored) {
    for (const StoredChunk& chunk : stored.chunks) {
      const SegmentId segment = shards.chunk(chunk.ref.hash)->location.segment;
      if (const auto place = shards.shard(shard_of(segment)).load<StoredPlace>(stored_key(segment)))
        EXPECT_TRUE(shards.call(shard_of(segment), LoseBlob{place->blob, {segment}}, hlc_of(env.wall_now())));
    }
  }
  std::size_t count_stored_anew(const std::vector<Buffer>& plain) {
    const StoredChunks stored = store(plain);
    expect_reads(plain, stored);
    return std::ranges::count_if(stored.chunks, [](const auto& one) { return one.new_stored_bytes != 0; });
  }
};

TEST(RestoredChunks, LostChunksAndTheirDeltasAreStoredAgain) {
  ReducingRig rig;
  const std::vector<Buffer> intact = noises(10, 90'000, 1), lost = noises(10, 90'000, 100);
  const std::vector<Buffer> similar = edited(lost, 7);
  rig.upload(intact);
  const StoredChunks bases = rig.upload(lost);
  const auto deltas =
      static_cast<std::size_t>(std::ranges::count_if(rig.upload(similar).chunks, [&](const StoredChunk& one) {
        return rig.shards.chunk(one.ref.hash)->base.has_value();
      }));
  ASSERT_NE(deltas, 0u);
  rig.forget_objects_of(bases);
  for (u16 shard = 0; shard < rig.shards.count(); ++shard)
    ASSERT_TRUE(rig.shards.call(ShardId{shard}, ForgetFlash(), hlc_of(rig.env.wall_now())));
  ASSERT_TRUE(rig.wait(mark_unrestored_chunks(rig.env, rig.router)));
  rig.io = rig.chunk_io();
  EXPECT_EQ(rig.count_stored_anew(intact), 0u);
  EXPECT_EQ(rig.count_stored_anew(similar), deltas);
  EXPECT_EQ(rig.count_stored_anew(lost), lost.size());
}

TEST(RestoredChunks, ContentCountsAsLostAlsoIfItsReferencesWereUnderWay) {
  ReducingRig rig;
  rig.upload(noises(10, 90'000, 1));
  rig.shards.hold(SegmentDelta::kKind);
  rig.store(noises(10, 90'000, 100));
  const meta::Hlc now = hlc_of(rig.env.wall_now());
  for (u16 shard = 0; shard < rig.shards.count(); ++shard)
    ASSERT_EQ(rig.shards.call(ShardId{shard}, ForgetFlash(), now).value().lost_segments, 0u);
  rig.shards.release(SegmentDelta::kKind, now);
  const LostContent lost = rig.wait(mark_unrestored_chunks(rig.env, rig.router)).value();
  EXPECT_NE(lost.segments, 0u);
  EXPECT_GE(lost.bytes, 900'000u);
  EXPECT_LT(lost.bytes, 2 * 900'000u) << "what is in the store is not lost";
}

}  // namespace claudefs::data::tier_test
