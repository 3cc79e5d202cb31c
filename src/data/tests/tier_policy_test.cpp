// What stays on flash and what leaves it: the policies of volumes, pinned files and warmed files.
#include "data/tests/tier_rig.h"

namespace claudefs::data::tier_test {

TEST(Tier, WhatAVolumeKeepsToItselfNeverGoesToTheStore) {
  Rig rig;
  rig.write_into_volume({meta::TierUse::off});
  const std::vector<Buffer> plain = noises(200, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  std::vector<Buffer> left;
  StoredChunks left_stored;
  rig.drop_half(plain, stored, left, left_stored);
  rig.world.run_for(15min);  // compaction moves what is left
  rig.make_room_short();
  rig.world.run_for(60s);
  EXPECT_GT(rig.status().moved_bytes, 0u);
  EXPECT_TRUE(rig.store_->objects.empty());
  EXPECT_EQ(rig.segments_away(), 0u);
  rig.expect_reads(left, left_stored);
  // The same volume with another policy: what it had before goes as well.
  rig.write_into_volume({});
  rig.world.run_for(90s);
  EXPECT_FALSE(rig.store_->objects.empty());
  EXPECT_GT(rig.segments_away(), 0u);
  rig.read_anew(left, left_stored);
}

TEST(Tier, CopiesOfTheMetadataDoNotWaitForWhatStaysOnFlash) {
  Rig rig;
  rig.write_into_volume({meta::TierUse::off});
  rig.store(noises(20, 90'000, 1));
  rig.world.run_for(30s);
  const auto oldest = [&] {
    Hlc out{~u64{0}};
    for (u16 shard = 0; shard < rig.shards.count(); ++shard)
      out = std::min(out, rig.wait(rig.router.call(ShardId{shard}, StorageSummary()))->oldest_unstored);
    return out;
  };
  EXPECT_EQ(oldest(), Hlc{~u64{0}});
  rig.volume = {};
  rig.io = rig.chunk_io();
  rig.store(noises(1, 90'000, 100));
  rig.world.run_for(10s);
  EXPECT_NE(oldest(), Hlc{~u64{0}});
}

TEST(Tier, BackupsDoNotWaitForWhatARestoreHasLost) {
  Rig rig;
  rig.store(noises(20, 90'000, 1));
  rig.world.run_for(10s);
  u64 lost = 0;
  for (u16 shard = 0; shard < rig.shards.count(); ++shard)
    lost += rig.call(ShardId{shard}, ForgetFlash()).lost_segments;
  ASSERT_NE(lost, 0u);
  rig.world.run_for(10s);
  for (u16 shard = 0; shard < rig.shards.count(); ++shard) {
    const StorageSummaryReply summary = *rig.wait(rig.router.call(ShardId{shard}, StorageSummary()));
    EXPECT_EQ(summary.unstored_bytes, 0u);
    EXPECT_EQ(summary.oldest_unstored, Hlc{~u64{0}});
  }
}

TEST(Tier, WhatNobodyChangesGoesToTheStoreAndLeavesFlashThen) {
  Rig rig;
  rig.write_into_volume({meta::TierUse::tiered, 1800});
  const std::vector<Buffer> plain = noises(50, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(30min);
  EXPECT_TRUE(rig.store_->objects.empty());
  EXPECT_EQ(rig.segments_away(), 0u);
  rig.world.run_for(8min);
  EXPECT_FALSE(rig.store_->objects.empty());
  EXPECT_GT(rig.segments_away(), 0u);
  EXPECT_EQ(rig.shards_held(), 0u);  // there is room, and it leaves flash all the same
  rig.expect_reads(plain, stored);
}

TEST(Tier, WhatAnotherVolumeReliesOnGoesToTheStore) {
  Rig rig;
  rig.write_into_volume({meta::TierUse::tiered, 86400});
  const std::vector<Buffer> plain = noises(50, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(5min);
  EXPECT_EQ(rig.status().stored_bytes, 0u);
  rig.volume = VolumeId{6};  // which has the same content, and says nothing
  rig.refer(stored);
  rig.world.run_for(3min);
  EXPECT_GE(rig.status().stored_bytes, 50u * 90'000);
}

TEST(Tier, PinnedFilesStayOnFlashAndComeBackThere) {
  Rig rig;
  StoredChunks first, second;
  rig.pin(rig.write_file("first", noises(100, 90'000, 1), first));
  const InodeId other = rig.write_file("second", noises(300, 90'000, 1000), second);
  rig.world.run_for(90s);
  rig.make_room_short();
  for (int seconds = 0; seconds < 60; ++seconds) {  // it must not leave and come back
    rig.world.run_for(1s);
    ASSERT_EQ(rig.bytes_away(first), 0u);
  }
  EXPECT_GT(rig.bytes_away(second), 20u * 90'000);

  rig.make_room_short();
  for (auto& [id, node] : rig.nodes) node->shards.capacity /= 4;  // the first file alone fills that
  rig.pin(other);
  rig.world.run_for(60s);
  EXPECT_GT(rig.bytes_away(second), 0u);  // there is no room
  for (auto& [id, node] : rig.nodes) node->shards.capacity *= 16;
  rig.world.run_for(5min);
  EXPECT_EQ(rig.bytes_away(second), 0u);
}

// What a user wants comes back though older content has to leave for it, and stays for a while.
TEST(Tier, WantedContentMakesOthersLeave) {
  Rig rig;
  StoredChunks wanted, others;
  rig.write_file("wanted", noises(100, 90'000, 1), wanted);
  rig.world.run_for(60s);
  rig.write_file("others", noises(300, 90'000, 1000), others);
  rig.world.run_for(90s);
  rig.make_room_short();
  rig.world.run_for(60s);
  const u64 away = rig.bytes_away(wanted);
  EXPECT_GT(away, 0u);
  rig.want(wanted);
  rig.world.run_for(60s);
  EXPECT_EQ(rig.bytes_away(wanted), 0u);
  StoredChunks more;
  rig.write_file("more", noises(60, 90'000, 2000), more);
  rig.world.run_for(5min);
  EXPECT_EQ(rig.bytes_away(wanted), 0u);
  EXPECT_GT(rig.bytes_away(others), 0u);
}

TEST(Tier, WantedContentStaysThoughItWasOnFlashAndWantedBefore) {
  Rig rig;
  StoredChunks wanted, others;
  rig.write_file("wanted", noises(100, 90'000, 1), wanted);
  rig.want(wanted);
  rig.world.run_for(61min);
  rig.write_file("others", noises(300, 90'000, 1000), others);
  rig.want(wanted);
  rig.world.run_for(90s);
  rig.make_room_short();
  rig.world.run_for(60s);
  EXPECT_EQ(rig.bytes_away(wanted), 0u);
  EXPECT_GT(rig.bytes_away(others), 0u);
}

// Leaders of pinned files look every few seconds where their content lies.
TEST(Tier, NewContentStaysUntilPinsAreKnown) {
  Rig rig;
  const Hlc now = hlc_of(rig.env.wall_now());
  SegmentRecord record;
  record.id = SegmentId{1};
  record.changed = now;
  const auto may_leave = [&](runtime::Duration after) {
    return FlashRules(rig.shards.shard(ShardId{0}), later(now, after)).may_leave_flash(record);
  };
  EXPECT_FALSE(may_leave(0s));
  EXPECT_FALSE(may_leave(14s));
  EXPECT_TRUE(may_leave(16s));
}

TEST(Tier, PinnedContentIsKeptWhereItMoves) {
  Rig rig;
  StoredChunks stored;
  const std::vector<Buffer> plain = noises(200, 90'000, 1);
  const InodeId file = rig.write_file("file", plain, stored);
  std::vector<Buffer> shared;  // every second chunk, so that compaction moves them when the others are gone
  for (std::size_t i = 0; i < plain.size(); i += 2) shared.push_back(plain[i]);
  StoredChunks left;
  rig.pin(rig.write_file("pinned", shared, left));
  rig.world.run_for(5min);  // from now on, the leader does not look at the pinned file for an hour
  meta::CommitWrite punch;
  punch.inode = file;
  punch.punch.push_back({0, plain.size() * 90'000});
  rig.call(file.shard(), punch);
  rig.world.run_for(15min);
  EXPECT_GT(rig.status().moved_bytes, 0u);
  StoredChunks others;
  rig.write_file("others", noises(300, 90'000, 1000), others);
  rig.world.run_for(90s);
  for (int round = 0; round < 10; ++round) {  // each evicts only a part of what may leave
    rig.make_room_short();
    rig.world.run_for(2min);
  }
  EXPECT_GT(rig.bytes_away(others), 0u);
  EXPECT_EQ(rig.bytes_away(left), 0u);
}

TEST(Tier, WhatIsReadDoesNotCountAsUnused) {
  Rig rig;
  rig.write_into_volume({meta::TierUse::tiered, 8 * 3600});
  StoredChunks read, unread;
  const InodeId file = rig.write_file("read", noises(30, 90'000, 1), read);
  rig.write_file("unread", noises(30, 90'000, 1000), unread);
  rig.world.run_for(3h);
  meta::NoteAccessed op;
  op.reads.push_back({file, meta::time_of(hlc_of(rig.env.wall_now()))});
  rig.call(file.shard(), op);
  rig.world.run_for(7h);
  EXPECT_EQ(rig.bytes_away(read), 0u);
  EXPECT_GT(rig.bytes_away(unread), 0u);
}

}  // namespace claudefs::data::tier_test
