// Goal: the background work gives every segment its intended redundancy, and frees everything to which
// nothing refers, but nothing else. Method: a cluster of fakes with real services; nodes go, come back and
// lose shards.
#include <gtest/gtest.h>

#include "base/tests/with_mutant.h"
#include "data/tests/service_rig.h"
#include "meta/commands.h"
#include "meta/redundancy.h"
#include "meta/restore.h"

namespace claudefs::data {
namespace node_service_test {

using namespace std::chrono_literals;
using Rig = ServiceRig;

TEST(Background, OpenSegmentsAreSealedAndLeaveTheJournals) {
  for (const u16 count : {1, 2, 3, 6}) {
    SCOPED_TRACE(count);
    Rig rig(count);
    const std::vector<Buffer> plain = noises(8, 6000, 1);
    const StoredChunks stored = rig.store(plain);
    EXPECT_GT(rig.journal_segments(), 0u);
    rig.world.run_for(8s);
    const SegmentRecord record = rig.segment_of(stored);
    EXPECT_TRUE(rig.whole(record));
    EXPECT_EQ(record.layout, policy_layout(count));
    EXPECT_EQ(rig.journal_segments(), 0u);
    EXPECT_EQ(rig.shards_held(), record.nodes.size());
    rig.expect_reads(plain, stored);
  }
}

TEST(Background, SealingGoesOnWithoutOneOfTheJournals) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(4, 6000, 1);
  const StoredChunks stored = rig.store(plain);
  const NodeId away = rig.segment_of(stored).journals[0];
  rig.set_down(away.value, true);
  rig.world.run_for(20s);
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
  EXPECT_EQ(rig.segment_of(stored).layout, (Layout{1, 1}));
  EXPECT_EQ(rig.journal_segments(), 1u);
  rig.set_down(away.value, false);
  rig.world.run_for(
      2min);  // the node asks what became of its segments, and the layout of the policy is restored
  EXPECT_EQ(rig.journal_segments(), 0u);
  EXPECT_EQ(rig.segment_of(stored).layout, (Layout{2, 1}));
  rig.expect_reads(plain, stored);
}

TEST(Background, SealingThatFailsLeavesNothingBehind) {
  Rig rig(3);
  rig.node(3).shards.full = true;
  const std::vector<Buffer> plain = noises(8, 6000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(30s);
  EXPECT_EQ(rig.shards_held(), 0u);
  rig.node(3).shards.full = false;
  rig.world.run_for(10s);
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
}

// As if this node had been away while the others dropped theirs.
TEST(Background, WhatTheTableCanNeverNameGoesSoonAfterTheStart) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(12, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.segment_of(stored);
  const auto held = [&](store::ShardKey key) -> std::map<store::ShardKey, std::string>& {
    return rig.node(record.nodes[(key.index + 1) % 3].value).shards.shards;
  };
  const store::ShardKey old{record.id, 0, record.generation}, coming{record.id, 1, record.generation + 1},
      dead{SegmentId{record.id.value + 1'000'000}, 0, 1};
  for (const store::ShardKey& key : {old, coming, dead}) held(key)[key] = "content";
  rig.world.run_for(1min);
  EXPECT_FALSE(held(old).contains(old));
  EXPECT_FALSE(held(dead).contains(dead));
  EXPECT_TRUE(held(coming).contains(coming));
  rig.world.run_for(11min);
  EXPECT_FALSE(held(coming).contains(coming));
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
  rig.expect_reads(plain, stored);
}

TEST(Background, AnEmptyJournalIsNotTakenForAnEmptySegment) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(4, 6000, 1);
  // The chunks are acknowledged but not committed, so the table shows no live bytes.
  const Result<StoredChunks> acknowledged = rig.wait(rig.io->store(plain));
  ASSERT_TRUE(acknowledged);
  const StoredChunks& stored = *acknowledged;
  const SegmentRecord open = rig.segment_of(stored);
  // One journal was lost with its disk, and the node with the other one is away.
  rig.node(open.journals[0].value).journal.segments_held.clear();
  rig.set_down(open.journals[1].value, true);
  rig.world.run_for(30s);
  EXPECT_EQ(rig.segment_of(stored).state, SegmentState::open);
  rig.set_down(open.journals[1].value, false);
  rig.world.run_for(30s);
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
  rig.refer(stored);
  rig.expect_reads(plain, stored);
}

TEST(Background, SegmentsThatNeverGotAnythingAreForgotten) {
  Rig rig(3);
  const auto granted = rig.shards.call(ShardId{2}, GrantSegments{SessionId{1}, 1, {NodeId{1}, NodeId{2}}},
                                       hlc_of(rig.env.wall_now()));
  const auto ahead =
      rig.shards.call(ShardId{2}, GrantSegments{SessionId{1}, 1, {}}, hlc_of(rig.env.wall_now()));
  rig.world.run_for(10s);
  EXPECT_EQ(rig.shards.segment(granted->records[0].id).state, SegmentState::dead);
  EXPECT_EQ(rig.shards.segment(ahead->records[0].id).state, SegmentState::open);
  rig.world.run_for(11min);
  EXPECT_EQ(rig.shards.segment(ahead->records[0].id).state, SegmentState::dead);
}

TEST(Background, AGoneNodesShardsAreMadeAnewAndThePolicyComesBackWithIt) {
  for (const u16 count : {3, 6, 7}) {
    SCOPED_TRACE(count);
    Rig rig(count);
    const std::vector<Buffer> plain = noises(30, 90'000, 1);
    const StoredChunks stored = rig.store(plain);
    const NodeId away = rig.segment_of(stored).nodes[1];
    rig.set_down(away.value, true);
    rig.world.run_for(40s);
    EXPECT_EQ(rig.segment_of(stored).nodes[1], away);  // the node may only be restarting
    rig.world.run_for(3min);
    const SegmentRecord moved = rig.segment_of(stored);
    // Six nodes use 4+2. The five remaining shards survive one more failure, and no layout of five nodes
    // survives two, so the segment stays as it is.
    if (count != 6) EXPECT_EQ(std::ranges::count(moved.nodes, away), 0);
    rig.expect_reads(plain, stored);
    rig.set_down(away.value, false);
    rig.world.run_for(25min);
    EXPECT_EQ(rig.segment_of(stored).layout, policy_layout(count));
    EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
    // The shards of former layouts are gone too.
    std::size_t wanted = 0;
    std::set<SegmentId> segments;
    for (const StoredChunk& chunk : stored.chunks) segments.insert(chunk.ref.hint.segment);
    for (const SegmentId id : segments) wanted += rig.shards.segment(id).nodes.size();
    EXPECT_EQ(rig.shards_held(), wanted);
    rig.expect_reads(plain, stored);
  }
}

TEST(Background, LostAndDamagedShardsAreReplaced) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(20, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord before = rig.segment_of(stored);
  rig.node(before.nodes[2].value).shards.shards.erase(before.key_of(2));
  rig.world.run_for(6min);
  const SegmentRecord after = rig.segment_of(stored);
  EXPECT_GT(after.generation, before.generation);
  EXPECT_TRUE(rig.whole(after));
  rig.node(after.nodes[0].value).shards.damaged.insert(after.key_of(0));
  rig.expect_reads(plain, stored);  // the read finds the damage
  rig.world.run_for(6min);
  EXPECT_GT(rig.segment_of(stored).generation, after.generation);
  const u64 degraded = rig.io->stats().degraded_reads;
  rig.expect_reads(plain, stored);
  rig.expect_reads(plain, stored);
  EXPECT_LE(rig.io->stats().degraded_reads, degraded + 1);
}

// The reply to the first attempt is lost, and another repair of the segment comes before the retry.
runtime::Task<Result<Buffer>> replace_twice(Rig* rig, ShardId shard, Buffer body) {
  const ReplaceShards op = co_await wire::decode<ReplaceShards>(body);
  const ReplaceShards other{op.segment, op.generation, op.generation + 1,
                            std::vector<NodeId>(op.nodes.size())};
  const Hlc now = meta::hlc_of(rig->env.wall_now());
  co_await rig->shards.call(shard, ReplaceShards::kKind, body, now);
  co_await rig->shards.call(shard, ReplaceShards::kKind, wire::encode(other), now);
  co_return rig->shards.call(shard, ReplaceShards::kKind, body, now);
}

TEST(Background, ARefusedRetryKeepsTheStripsThatTheTableNames) {
  Rig rig(5);
  const StoredChunks stored = rig.store(noises(20, 90'000, 1));
  rig.router.procedures[ReplaceShards::kKind] = [&rig](ShardId shard, cluster::RequestId, Buffer body) {
    return replace_twice(&rig, shard, std::move(body));
  };
  const NodeId lost = rig.segment_of(stored).nodes[1];
  rig.set_down(lost.value, true);
  rig.world.run_for(4min);
  const SegmentRecord after = rig.segment_of(stored);
  EXPECT_NE(after.nodes[1], lost);
  EXPECT_TRUE(rig.whole(after));
}

TEST(Background, OnlyTheShardsThatAreMissingAreMadeAnew) {
  Rig rig(5);
  const std::vector<Buffer> plain = noises(20, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord before = rig.segment_of(stored);
  const auto& former = rig.node(before.nodes[1].value).shards.shards;
  const std::size_t lost = former.size();
  const auto count = [&rig](u64 MemoryShardStore::* what) {
    u64 sum = 0;
    for (const auto& [id, node] : rig.nodes) sum += node->shards.*what;
    return sum;
  };
  const u64 written = count(&MemoryShardStore::writes), read = count(&MemoryShardStore::reads);
  rig.set_down(before.nodes[1].value, true);
  rig.world.run_for(4min);
  EXPECT_EQ(count(&MemoryShardStore::writes) - written, lost);
  EXPECT_EQ(count(&MemoryShardStore::reads) - read, 2 * lost) << "of 2+1 two others make it, each read once";
  const SegmentRecord after = rig.segment_of(stored);
  EXPECT_TRUE(rig.whole(after));
  for (const std::size_t stays : {0, 2}) {
    EXPECT_EQ(after.nodes[stays], before.nodes[stays]);
    EXPECT_EQ(after.key_of(stays), before.key_of(stays));
  }
  EXPECT_EQ(std::ranges::count(before.nodes, after.nodes[1]), 0);
  EXPECT_EQ(rig.node(after.nodes[1].value).shards.shards.at(after.key_of(1)), former.at(before.key_of(1)));
  // A client that has read the shard before learns its new place.
  rig.expect_reads(plain, stored);
  const u64 degraded = rig.io->stats().degraded_reads;
  rig.expect_reads(plain, stored);
  EXPECT_EQ(rig.io->stats().degraded_reads, degraded);
}

TEST(Background, AShardThatCannotBeMadeAnewIsForgottenWithItsSegment) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(10, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(10s);
  const SegmentRecord record = rig.segment_of(stored);
  rig.node(record.nodes[0].value).shards.shards.erase(record.key_of(0));
  rig.node(record.nodes[0].value).shards.write_error = Errc::no_space;
  rig.expect_reads(plain, stored);
  rig.world.run_for(10s);
  EXPECT_GT(rig.status().missing_shards, 0u);
  rig.refer(stored, -1);
  rig.world.run_for(15min);
  EXPECT_TRUE(rig.healthy());
}

TEST(Background, WhatNobodyRefersToIsFreedAndNothingElse) {
  Rig rig(3);
  const std::vector<Buffer> gone = noises(30, 90'000, 1), kept = noises(30, 90'000, 500),
                            little = noises(5, 5000, 900);
  const StoredChunks a = rig.store(gone), b = rig.store(kept), c = rig.store(little);
  rig.world.run_for(10s);
  const std::size_t all = rig.shards_held();
  rig.refer(a, -1);
  rig.refer(c, -1);
  rig.world.run_for(4s);
  EXPECT_EQ(rig.shards_held(), all);
  rig.world.run_for(15min);
  for (const StoredChunk& chunk : a.chunks) EXPECT_FALSE(rig.shards.chunk(chunk.ref.hash));
  std::set<SegmentId> kept_segments;
  for (const StoredChunk& chunk : b.chunks) kept_segments.insert(chunk.ref.hint.segment);
  EXPECT_EQ(rig.shards_held(), kept_segments.size() * 3);
  rig.expect_reads(kept, b);
}

TEST(Background, NothingIsFreedWhileAShardDoesNotAnswer) {
  Rig rig(3);
  const StoredChunks stored = rig.store(noises(10, 90'000, 1));
  rig.shards.handle(meta::OutboxStatus::kKind, [](MiniShard& shard, const Buffer&) -> Result<Buffer> {
    if (shard.shard() == ShardId{3}) return fail(Errc::timed_out, "no leader");
    return wire::encode(meta::OutboxStatusReply{shard.hlc(), shard.hlc()});
  });
  rig.refer(stored, -1);
  rig.world.run_for(20min);
  for (const StoredChunk& chunk : stored.chunks) EXPECT_TRUE(rig.shards.chunk(chunk.ref.hash));
}

TEST(Background, AnUnavailableShardKeepsOnlyWhatItMayReference) {
  Rig rig(3);
  const auto now = [&] { return hlc_of(rig.env.wall_now()); };
  const std::vector<Buffer> shared = noises(10, 90'000, 100), fresh = noises(10, 90'000, 200);
  const StoredChunks garbage = rig.store(noises(10, 90'000, 1)), original = rig.store(shared);
  rig.world.run_for(12min);
  // The shard commits a deduplicated write and a new one, and fails before it has sent their references.
  const StoredChunks pinned = *rig.wait(rig.io->store(shared)), granted = *rig.wait(rig.io->store(fresh));
  rig.shards.hold(meta::ChunkDeltas::kKind);
  for (const StoredChunks* commit : {&pinned, &granted})
    for (const StoredChunk& chunk : commit->chunks) {
      meta::ChunkDeltas op;
      op.deltas.push_back({chunk.ref.hash, 1, chunk.ref.hint, chunk.ref.chunk_length});
      rig.shards.emit(ShardId{3}, meta::shard_of_chunk(chunk.ref.hash, rig.shards.count()), op, now());
    }
  rig.shards.handle(meta::OutboxStatus::kKind, [](MiniShard& shard, const Buffer&) -> Result<Buffer> {
    if (shard.shard() == ShardId{3}) return fail(Errc::timed_out, "no leader");
    return wire::encode(meta::OutboxStatusReply{shard.hlc(), shard.hlc()});
  });
  rig.refer(garbage, -1);
  rig.refer(original, -1);
  rig.world.run_for(3min);
  EXPECT_EQ(rig.segment_of(garbage).state, SegmentState::dead);
  rig.world.run_for(12min);  // all pins and grants have expired
  rig.shards.release(meta::ChunkDeltas::kKind, now());
  EXPECT_TRUE(rig.whole(rig.segment_of(pinned)));
  EXPECT_TRUE(rig.whole(rig.segment_of(granted)));
  rig.expect_reads(shared, pinned);
  rig.expect_reads(fresh, granted);
}

// A commit's message to the index came late, and the message that this one caused is still under way.
TEST(Background, ASegmentStaysWhileTheIndexMayStillPointToIt) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(10, 90'000, 1);
  const Result<StoredChunks> stored = rig.wait(rig.io->store(plain));
  ASSERT_TRUE(stored);
  const auto now = [&] { return hlc_of(rig.env.wall_now()); };
  rig.shards.hold(meta::ChunkDeltas::kKind);
  rig.shards.hold(SegmentDelta::kKind);
  for (const StoredChunk& chunk : stored->chunks) {
    meta::ChunkDeltas op;
    op.deltas.push_back({chunk.ref.hash, 1, chunk.ref.hint, chunk.ref.chunk_length});
    rig.shards.emit(ShardId{0}, meta::shard_of_chunk(chunk.ref.hash, rig.shards.count()), op, now());
  }
  rig.world.run_for(15min);  // the writer's promise ended long ago
  rig.shards.release(meta::ChunkDeltas::kKind, now());
  rig.world.run_for(1min);
  for (const StoredChunk& chunk : stored->chunks)
    EXPECT_EQ(rig.shards.segment(chunk.ref.hint.segment).state, SegmentState::sealed);
  rig.shards.release(SegmentDelta::kKind, now());
  rig.world.run_for(1min);
  rig.expect_reads(plain, *stored);
}

// The backup has a commit whose references are under way. The new cluster has long proved a safe point.
TEST(Background, ASafePointFromBeforeARestoreFreesNothing) {
  Rig rig(3);
  const Result<StoredChunks> stored = rig.wait(rig.io->store(noises(10, 90'000, 1)));
  ASSERT_TRUE(stored);
  const Hlc backup_time = hlc_of(rig.env.wall_now());
  std::vector<decltype(MiniShard::rows)> backup;
  for (u16 i = 0; i < rig.shards.count(); ++i) backup.push_back(rig.shards.shard(ShardId{i}).rows);
  rig.world.run_for(15min);

  rig.shards.hold(meta::ChunkDeltas::kKind);
  rig.shards.shard(ShardId{0}).set_hlc(backup_time);
  rig.shards.emit(ShardId{0}, ShardId{1}, meta::ChunkDeltas(), backup_time);
  for (u16 i = 0; i < rig.shards.count(); ++i) {
    MiniShard& shard = rig.shards.shard(ShardId{i});
    shard.set_hlc(hlc_of(rig.env.wall_now()));
    shard.rows.clear();
    ASSERT_TRUE(
        (*all_commands().find_command(meta::BeginRestore::kKind))(shard, wire::encode(meta::BeginRestore())));
    shard.rows.merge(backup[i]);
    ASSERT_TRUE(
        (*all_commands().find_command(meta::EndRestore::kKind))(shard, wire::encode(meta::EndRestore())));
  }
  rig.world.run_for(3min);
  EXPECT_EQ(rig.shards.segment(stored->chunks[0].ref.hint.segment).state, SegmentState::sealed);
}

// The commands are refused during the restore, so the router repeats them after it.
TEST(Background, CommandsFromBeforeTheEndOfARestoreFreeNothing) {
  Rig rig(3);
  const Result<StoredChunks> unreferenced = rig.wait(rig.io->store(noises(10, 90'000, 1)));
  ASSERT_TRUE(unreferenced);
  const StoredChunks deleted = rig.store(noises(10, 90'000, 100));
  rig.refer(deleted, -1);
  std::vector<decltype(MiniShard::rows)> backup;
  rig.world.run_for(2s);
  for (u16 i = 0; i < rig.shards.count(); ++i) backup.push_back(rig.shards.shard(ShardId{i}).rows);
  rig.world.run_for(15min);
  const Hlc safe = hlc_of(rig.env.wall_now());
  const SegmentId segment = unreferenced->chunks[0].ref.hint.segment;
  for (u16 i = 0; i < rig.shards.count(); ++i) {
    MiniShard& shard = rig.shards.shard(ShardId{i});
    const auto apply = [&]<class Op>(const Op& op) {
      const Result<Buffer> reply = (*all_commands().find_command(Op::kKind))(shard, wire::encode(op));
      return wire::decode<typename Op::Reply>(reply.value()).value();
    };
    shard.set_hlc(later(safe, 1s));
    shard.rows.clear();
    apply(meta::BeginRestore());
    shard.rows.merge(backup[i]);
    apply(meta::EndRestore());
    RemoveSegments remove;
    remove.safe = safe;
    remove.segments = {segment};
    EXPECT_TRUE(apply(remove).records.empty());
    ReclaimChunks reclaim;
    reclaim.safe = safe;
    EXPECT_EQ(apply(reclaim).reclaimed, 0u);
  }
}

// Small files are mostly one new chunk each, so a proposal for each chunk would show in their speed.
TEST(Pins, OnlyChunksThatAreThereTakeAProposal) {
  Rig rig(3);
  const auto proposals = [&rig] { return rig.shards.calls_made[PinChunks::kKind]; };
  const std::vector<Buffer> files = noises(20, 10'000, 1);
  for (const Buffer& file : files) rig.store({file});
  EXPECT_EQ(proposals(), 0u);
  rig.store({files[0]});
  EXPECT_EQ(proposals(), 1u);
  rig.store(files);
  EXPECT_EQ(proposals(), 1u + rig.shards.count()) << "one for each shard of the index";
}

TEST(Pins, AChunkThatWasFoundStaysUntilTheCommit) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(5, 10'000, 1);
  const StoredChunks first = rig.store(plain);
  rig.world.run_for(10s);
  rig.refer(first, -1);
  const Result<StoredChunks> found = rig.wait(rig.io->store(plain));
  ASSERT_TRUE(found);
  rig.world.run_for(4min);
  ASSERT_GT(found->valid_until, hlc_of(rig.env.wall_now()));
  for (const StoredChunk& chunk : found->chunks) {
    EXPECT_EQ(chunk.new_stored_bytes, 0u);
    EXPECT_TRUE(rig.shards.chunk(chunk.ref.hash));
  }
  rig.refer(*found);
  rig.world.run_for(15min);
  rig.expect_reads(plain, *found);
}

// Neither client finds the chunks, so neither has a pin. The first one's file goes before the second commits.
TEST(Pins, TwoClientsMayStoreTheSameNewChunks) {
  Rig rig(3);
  const std::unique_ptr<ChunkIo> other = rig.chunk_io();
  const std::vector<Buffer> plain = noises(5, 10'000, 1);
  const Result<StoredChunks> first = rig.wait(rig.io->store(plain)), second = rig.wait(other->store(plain));
  ASSERT_TRUE(first && second);
  rig.refer(*first);
  rig.world.run_for(10s);
  rig.refer(*first, -1);
  rig.world.run_for(1min);
  for (const StoredChunk& chunk : second->chunks) {
    EXPECT_GT(chunk.new_stored_bytes, 0u);
    EXPECT_FALSE(rig.shards.chunk(chunk.ref.hash));
  }
  ASSERT_GT(second->valid_until, hlc_of(rig.env.wall_now()));
  rig.refer(*second);
  rig.world.run_for(15min);
  rig.expect_reads(plain, *second);
}

// Keeps files in one map, in place of meta/.
struct FakeFiles {
  struct File {
    u64 data_version = 1;
    VolumeId volume{};
    std::vector<meta::Extent> extents;
    u32 commits = 0;
  };
  std::map<InodeId, File> files;
  MiniShards& shards;
  Hlc now{};
  explicit FakeFiles(MiniShards& s) : shards(s) {
    // Marks every shard as having inline content, so that its leader asks for it: meta::has_listed_files().
    for (u16 i = 0; i < shards.count(); ++i) shards.shard(ShardId{i}).put("\x0c", "");
    shards.handle(meta::ListInline::kKind, [this](MiniShard& shard, const Buffer& body) -> Result<Buffer> {
      const u32 most = wire::decode<meta::ListInline>(body)->inodes_max;
      meta::ListInlineReply reply;
      for (const auto& [id, file] : files) {
        if (reply.inodes.size() == most) break;
        const bool held =
            std::ranges::any_of(file.extents, [](const meta::Extent& e) { return e.content.index() == 0; });
        if (id.shard() == shard.shard() && held) reply.inodes.push_back(id);
      }
      return wire::encode(reply);
    });
    shards.handle(meta::GetExtents::kKind, [this](MiniShard&, const Buffer& body) -> Result<Buffer> {
      const auto op = *wire::decode<meta::GetExtents>(body);
      meta::GetExtentsReply reply;
      reply.inode.data_version = files[op.inode].data_version;
      reply.inode.volume = files[op.inode].volume;
      for (const meta::Extent& extent : files[op.inode].extents) {
        if (extent.offset + extent.length <= op.offset) continue;
        reply.truncated = reply.extents.size() == 3;  // answers in small pages
        if (reply.truncated) break;
        reply.extents.push_back(extent);
      }
      return wire::encode(reply);
    });
    shards.handle(meta::RewriteContents::kKind, [this](MiniShard&, const Buffer& body) -> Result<Buffer> {
      meta::RewriteContents::Reply reply;
      for (auto result = wire::decode<meta::RewriteContents>(body);
           const meta::CommitWrite& op : result->rewrites)
        if (rewrite(op)) reply.done.push_back(op.inode);
      return wire::encode(reply);
    });
  }
  bool rewrite(const meta::CommitWrite& op) {
    File& file = files[op.inode];
    if (op.if_data_version != file.data_version) return false;
    EXPECT_TRUE(op.keep_data_version);
    EXPECT_NE(op.valid_until, Hlc{});
    for (const meta::Extent& extent : op.extents) {
      std::erase_if(file.extents, [&](const meta::Extent& old) {
        return old.offset >= extent.offset && old.offset + old.length <= extent.offset + extent.length;
      });
      file.extents.push_back(extent);
    }
    std::ranges::sort(file.extents, {}, &meta::Extent::offset);
    ++file.commits;
    return true;
  }
};

TEST(Background, InlineContentMovesToChunks) {
  Rig rig(3);
  rig.give_key();
  FakeFiles fake(rig.shards);
  std::map<InodeId, Buffer> expected;
  for (u64 n = 1; n <= 20; ++n) {
    const InodeId id = InodeId::make(SiteId{0}, ShardId{static_cast<u16>(n % 4)}, n);
    const Buffer content = noise(n * 3001, n);
    expected[id] = content;
    for (u64 at = 0; at < content.size(); at += 2000) {
      const u64 length = std::min<u64>(2000, content.size() - at);
      fake.files[id].extents.push_back({at, length, meta::InlineData{content.slice(at, length)}});
    }
  }
  rig.world.run_for(20s);
  for (const auto& [id, content] : expected) {
    u64 end = 0;
    for (const meta::Extent& extent : fake.files[id].extents) {
      ASSERT_EQ(extent.offset, end);
      ASSERT_EQ(extent.content.index(), 1u);
      const auto& ref = std::get<meta::ChunkRef>(extent.content);
      const Result<Buffer> plain = rig.wait(rig.io->read(ref));
      ASSERT_TRUE(plain);
      EXPECT_TRUE(plain->slice(ref.offset_in_chunk, extent.length) ==
                  content.slice(extent.offset, extent.length));
      end += extent.length;
    }
    EXPECT_EQ(end, content.size());
  }
}

TEST(Background, ABacklogOfInlineContentIsWorkedOff) {
  Rig rig(3);
  rig.give_key();
  FakeFiles fake(rig.shards);
  for (u64 n = 1; n <= 7000; ++n)
    fake.files[InodeId::make(SiteId{0}, ShardId{0}, n)].extents.push_back(
        {0, 9, meta::InlineData{noise(9, 1)}});
  const auto left = [&] {
    return std::ranges::count_if(fake.files, [](const auto& file) { return file.second.commits == 0; });
  };
  rig.world.run_for(20s);
  EXPECT_GT(left(), 4000) << "a short burst is left alone";
  rig.world.run_for(25s);
  EXPECT_EQ(left(), 0);
}

// The content is stored under the key of its domain, compressed and encrypted by the policy at that time.
TEST(Background, InlineContentFollowsThePolicyOfItsVolume) {
  Rig rig(3);
  rig.give_key();
  const codec::Compression none{codec::Compressor::none}, zstd{codec::Compressor::zstd, 9};
  const VolumeId apart{2}, packed{3}, usual{1};
  rig.add_volume(apart, {none, 0, {meta::Dedupe::volume, false}});
  rig.add_volume(packed, {zstd, 0, {}});
  rig.add_volume(usual, {});
  std::string text;
  while (text.size() < 5000) text += fmt::format("{} ", text.size() * 7919 % 1000);
  const Buffer content = Buffer::copy_of(text);
  FakeFiles fake(rig.shards);
  u64 files = 0;
  const auto moved = [&](VolumeId volume) {
    const InodeId id = InodeId::make(SiteId{0}, ShardId{1}, ++files);
    fake.files[id].volume = volume;
    fake.files[id].extents.push_back({0, content.size(), meta::InlineData{content}});
    rig.world.run_for(20s);
    return std::get<meta::ChunkRef>(fake.files[id].extents.front().content);
  };
  // The form that a mount of the volume would store.
  const auto expected = [&](const codec::ChunkCodecOptions& options, const codec::DomainKey& key) {
    const codec::ChunkHash hash = codec::hash_chunk(key, content.span());
    return std::pair(hash, codec::seal_chunk(options, key, hash, content.span())->size());
  };
  const auto found = [](const meta::ChunkRef& ref) { return std::pair(ref.hash, u64{ref.hint.length}); };
  const codec::DomainKey shared_key = rig.key_of({}), apart_key = rig.key_of(apart);
  const meta::ChunkRef shared = moved(packed), unencrypted = moved(apart);
  EXPECT_EQ(found(shared), expected({zstd, true}, shared_key));
  EXPECT_EQ(found(unencrypted), expected({none, false}, codec::unencrypted_domain(apart_key)));
  rig.volumes.front().policy.data.encrypt = true;
  const meta::ChunkRef encrypted = moved(apart);
  EXPECT_EQ(found(encrypted), expected({none, true}, apart_key));
  EXPECT_EQ(moved(usual).hash, shared.hash);
  EXPECT_EQ(rig.wait(rig.io->read(shared)).value(), content);
  rig.volume = apart;
  const std::unique_ptr<ChunkIo> io = rig.chunk_io();
  EXPECT_EQ(rig.wait(io->read(unencrypted)).value(), content);
  EXPECT_EQ(rig.wait(io->read(encrypted)).value(), content);
}

// The layout must be right from the start, not only after a repair.
TEST(Background, InlineContentLiesAsItsVolumeAsks) {
  Rig rig(5);
  rig.give_key();
  rig.shards.more = &all_commands();
  const VolumeId volume{2};
  rig.add_volume(volume, {});
  for (u16 i = 0; i < rig.shards.count(); ++i)
    ASSERT_TRUE(
        rig.shards.call(ShardId{i}, meta::TellRedundancy{volume, {1, 2}}, hlc_of(rig.env.wall_now())));
  FakeFiles fake(rig.shards);
  FakeFiles::File& file = fake.files[InodeId::make(SiteId{0}, ShardId{1}, 1)];
  file.volume = volume;
  file.extents.push_back({0, 5000, meta::InlineData{noise(5000, 1)}});
  int seen = 0;
  for (int step = 0; step < 400; ++step) {
    rig.world.run_for(50ms);
    const auto* chunk = std::get_if<meta::ChunkRef>(&file.extents.front().content);
    if (chunk == nullptr) continue;
    const SegmentRecord record = rig.shards.segment(chunk->hint.segment);
    if (record.state == SegmentState::open) ASSERT_EQ(record.journals.size(), 3u);
    if (record.state == SegmentState::sealed) ASSERT_EQ(record.layout, (Layout{1, 2}));
    ++seen;
  }
  EXPECT_GT(seen, 50);
}

// Random writes and deletions while one node at a time is away. Data with references can always be read; when
// everything is deleted, no node holds anything.
TEST(Background, SurvivesARandomLife) {
  for (u64 seed = 1; seed <= 4; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    Rig rig(seed % 2 == 0 ? 6 : 3, seed);
    std::vector<std::pair<std::vector<Buffer>, StoredChunks>> live;
    u16 away = 0;
    for (int step = 0; step < 60; ++step) {
      switch (random() % 6) {
        case 0:
        case 1: {
          std::vector<Buffer> plain = noises(random() % 12 + 1, random() % 2 == 0 ? 4096 : 70'000, random());
          StoredChunks stored = rig.store(plain);
          live.emplace_back(std::move(plain), std::move(stored));
          break;
        }
        case 2:
          if (!live.empty()) {
            const std::size_t victim = random() % live.size();
            rig.refer(live[victim].second, -1);
            live.erase(live.begin() + static_cast<std::ptrdiff_t>(victim));
          }
          break;
        case 3:
          if (away != 0)
            rig.set_down(std::exchange(away, 0), false);
          else
            rig.set_down(away = static_cast<u16>(random() % rig.nodes.size() + 1), true);
          // Another node may go only when the redundancy has been restored.
          rig.world.run_for(4min);
          break;
        default:
          rig.world.run_for(std::chrono::seconds(random() % 30));
      }
      if (step % 10 == 9)
        for (const auto& [plain, stored] : live) rig.expect_reads(plain, stored);
    }
    if (away != 0) rig.set_down(away, false);
    rig.world.run_for(10min);
    for (const auto& [plain, stored] : live) {
      rig.expect_reads(plain, stored);
      EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
      EXPECT_EQ(rig.segment_of(stored).layout, policy_layout(rig.nodes.size()));
      rig.refer(stored, -1);
    }
    rig.world.run_for(15min);
    EXPECT_EQ(rig.shards_held(), 0u);
    EXPECT_EQ(rig.journal_segments(), 0u);
    MiniShard unused(ShardId{0}, 4);
    raise_level(unused);
    for (u16 shard = 0; shard < 4; ++shard)
      for (const auto& [key, value] : rig.shards.shard(ShardId{shard}).rows)
        EXPECT_TRUE(key == "K" || key == kIndexHeadKey || unused.rows.contains(key)) << key;
  }
}

}  // namespace node_service_test
}  // namespace claudefs::data
