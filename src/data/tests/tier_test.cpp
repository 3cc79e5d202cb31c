// Goal: cold segments lie in the object store, leave flash when room is short, and nothing is lost by that,
// whatever the store does. Method: a cluster of fakes with real services, and a store in memory that a test
// can let fail.
#include "base/crc32c.h"
#include "data/detail/tier/stored_segments.h"
#include "data/tests/tier_rig.h"

namespace claudefs::data::tier_test {

TEST(Tier, ColdSegmentsLeaveFlashAndAreReadFromTheStore) {
  Rig rig;
  const std::vector<Buffer> plain = noises(200, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(90s);
  EXPECT_FALSE(rig.store_->objects.empty());
  EXPECT_EQ(rig.segments_away(), 0u);
  const std::size_t before = rig.shards_held();
  rig.make_room_short();
  rig.world.run_for(60s);
  EXPECT_GT(rig.segments_away(), 2u);
  EXPECT_LT(rig.shards_held(), before * 8 / 10);
  rig.read_anew(plain, stored);
  const StorageSummaryReply status = rig.status();
  EXPECT_GT(status.stored_bytes, 200u * 90'000);
  EXPECT_GT(status.away_bytes, 200u * 90'000 / 4);
  EXPECT_LT(status.away_bytes, status.stored_bytes);
  EXPECT_EQ(status.unstored_bytes, 0u);
  EXPECT_TRUE(rig.healthy());
}

TEST(Tier, ReadersOfAStoreThatIsAwayDoNotHoldUpFlash) {
  Rig rig;
  const StoredChunks cold = rig.store_cold(noises(200, 90'000, 1));
  for (auto& [id, node] : rig.nodes) node->shards.capacity *= 4;
  const std::vector<Buffer> plain = noises(10, 90'000, 1000);
  const StoredChunks warm = rig.store(plain);
  rig.store_->away = true;
  const auto away = std::ranges::find_if(cold.chunks, [&](const StoredChunk& chunk) {
    return rig.shards.segment(chunk.ref.hint.segment).state == SegmentState::away;
  });
  ASSERT_NE(away, cold.chunks.end());
  ASSERT_FALSE(rig.wait(rig.io->read(away->ref)));

  const runtime::Instant began = rig.env.now();
  const u64 degraded = rig.io->stats().degraded_reads;
  rig.expect_reads(plain, warm);
  EXPECT_EQ(rig.io->stats().degraded_reads, degraded);
  EXPECT_EQ(rig.segment_of(rig.store(noises(10, 90'000, 2000))).nodes.size(), 3u);
  EXPECT_LT(rig.env.now() - began, 100ms);
}

TEST(Tier, UploadsGiveWayToClientsForAWhile) {
  TierPace pace;
  pace.gives_way = 3min;
  Rig rig(pace);
  rig.store(noises(20, 90'000, 1));
  const auto clients_read_for = [&rig](runtime::Duration time) {
    for (const runtime::Instant end = rig.env.now() + time; rig.env.now() < end; rig.world.run_for(200ms))
      EXPECT_FALSE(rig.wait(net::call(rig.client, "n1", ShardRead(), 1s)).has_value());  // there is none
  };
  clients_read_for(2min);
  EXPECT_TRUE(rig.store_->objects.empty());
  clients_read_for(2min);
  EXPECT_FALSE(rig.store_->objects.empty());
}

TEST(Tier, ObjectsGoWithWhatIsInThem) {
  Rig rig;
  const std::vector<Buffer> plain = noises(100, 90'000, 1);
  const StoredChunks stored = rig.store_cold(plain);
  EXPECT_GT(rig.segments_away(), 0u);
  rig.refer(stored, -1);
  rig.world.run_for(5min);
  EXPECT_TRUE(rig.store_->objects.empty()) << rig.store_->objects.size();
  EXPECT_EQ(rig.segments_away(), 0u);
}

TEST(Tier, AnObjectThatIsMostlyDeadGoesToo) {
  Rig rig;
  const std::vector<Buffer> plain = noises(100, 90'000, 1);
  const StoredChunks stored = rig.store_cold(plain);
  ASSERT_GT(rig.segments_away(), 0u);
  const std::set<std::string> before = rig.names();
  for (auto& [id, node] : rig.nodes) node->shards.capacity *= 4;
  StoredChunks dead = stored, living = stored;
  std::vector<Buffer> alive;
  dead.chunks.clear(), living.chunks.clear();
  for (std::size_t i = 0; i < plain.size(); ++i) {
    (i % 10 == 0 ? living : dead).chunks.push_back(stored.chunks[i]);
    if (i % 10 == 0) alive.push_back(plain[i]);
  }
  rig.refer(dead, -1);
  rig.world.run_for(10min);
  for (const std::string& name : rig.names()) EXPECT_FALSE(before.contains(name)) << name;
  rig.read_anew(alive, living);
}

// Of each object, the chunks of one segment live on. So no segment is partly dead, and compaction does
// nothing.
struct SparseObjects : Rig {
  std::vector<Buffer> alive;
  StoredChunks living;
  std::set<std::string> before;
  SparseObjects() : Rig({.evict_above = 0, .evict_to = 0, .memory = 0, .rewrite_after = 1h}) {
    const std::vector<Buffer> plain = noises(200, 90'000, 1);
    const StoredChunks stored = store_cold(plain);
    before = names();
    StoredChunks dead = living = stored;
    dead.chunks.clear(), living.chunks.clear();
    std::map<BlobId, SegmentId> chosen;
    for (std::size_t i = 0; i < plain.size(); ++i) {
      const SegmentId segment = stored.chunks[i].ref.hint.segment;
      const BlobId blob = call(shard_of(segment), FindStored{{segment}}).places.front().blob;
      const bool lives = chosen.try_emplace(blob, segment).first->second == segment;
      (lives ? living : dead).chunks.push_back(stored.chunks[i]);
      if (lives) alive.push_back(plain[i]);
    }
    refer(dead, -1);
  }
  u64 bytes_stored() const {
    u64 out = 0;
    for (const auto& [name, content] : store_->objects) out += content.size();
    return out;
  }
};

TEST(Tier, AnObjectWithFewLivingSegmentsIsRewritten) {
  SparseObjects rig;
  const u64 whole = rig.bytes_stored();
  ASSERT_EQ(rig.bytes_away(rig.living), rig.alive.size() * 90'000);
  rig.read_anew(rig.alive, rig.living);  // so that nodes remember the old places
  rig.world.run_for(50min);
  EXPECT_EQ(rig.names(), rig.before);
  rig.world.run_for(30min);
  EXPECT_LT(rig.bytes_stored(), whole / 2);
  rig.read_anew(rig.alive, rig.living);
}

TEST(Tier, AnObjectStaysWhenTheOneForItsRestIsLost) {
  SparseObjects rig;
  rig.store_->puts_are_lost = true;
  rig.world.run_for(80min);
  EXPECT_EQ(rig.names(), rig.before);
  rig.read_anew(rig.alive, rig.living);
}

TEST(Tier, AnObjectStaysForTheTimeThatIsPaidAnyway) {
  SparseObjects rig;
  rig.call(ShardId{0}, meta::SetTier{{"http://store", "bucket"}, {}});
  rig.call(ShardId{0}, meta::SetTierPrices{{}, 30});
  rig.world.run_for(80min);
  EXPECT_EQ(rig.names(), rig.before);
}

TEST(Tier, RewritingPaysByThePrices) {
  const auto object = [](u64 live_mib, bool away, runtime::Duration age = 48h) {
    return BlobUse{kBlobBytesMost, live_mib << 20, away ? live_mib << 20 : 0, away ? live_mib / 2 : 0, age};
  };
  meta::Tier tier;
  EXPECT_TRUE(pays_to_rewrite(object(32, true), tier));
  EXPECT_FALSE(pays_to_rewrite(object(34, false), tier));
  tier.prices = {"EUR", 5'000'000, 400'000, 90'000'000, 23'000'000};
  EXPECT_TRUE(pays_to_rewrite(object(32, false), tier));
  EXPECT_FALSE(pays_to_rewrite(object(32, true), tier));  // to read it costs more than three months of room
  EXPECT_TRUE(pays_to_rewrite(object(24, true), tier));
  EXPECT_FALSE(pays_to_rewrite({kBlobHeadBytes + 20'000, 100, 0, 0, 48h}, tier));  // not worth a request
  tier.least_days = 30;
  EXPECT_FALSE(pays_to_rewrite(object(2, false, 29 * 24h), tier));
  EXPECT_TRUE(pays_to_rewrite(object(2, false, 30 * 24h), tier));
}

// The operator gives the cluster an empty store. Flash has room, so nothing asks for the objects but the
// check.
TEST(Tier, AStoreThatLostAllGetsAllAgain) {
  Rig rig;
  for (u64 seed = 0; seed < 12; ++seed) {
    rig.store(noises(10, 90'000, 100 * seed));
    rig.world.run_for(90s);
  }
  const u64 stored = rig.status().stored_bytes;
  ASSERT_GE(rig.names().size(), 12u);
  rig.store_ = std::make_shared<MemoryObjects>(rig.env);
  rig.world.run_for(3min);
  u64 there = 0;
  for (const auto& [name, content] : rig.store_->objects) there += content.size() - kBlobHeadBytes;
  EXPECT_EQ(there, stored);
}

// The operator copies the bucket, and moves to the copy later. The last upload ends after the move.
TEST(Tier, ACopyOfTheStoreGetsTheObjectsThatItLacks) {
  for (const bool is_uploading : {false, true}) {
    Rig rig;
    const auto copy = std::make_shared<MemoryObjects>(rig.env);
    for (u64 seed = 0; seed < 16; ++seed) {
      rig.store(noises(10, 90'000, 100 * seed));
      rig.world.run_for(90s);
      if (seed < 12 || is_uploading) copy->objects = rig.store_->objects;
    }
    if (is_uploading) {
      rig.store_->puts_take = 5min;
      rig.store(noises(10, 90'000, 9000));
      rig.world.run_for(90s);
    }
    const std::shared_ptr<MemoryObjects> original = std::exchange(rig.store_, copy);
    rig.world.run_for(10min);
    u64 there = 0;
    for (const auto& [name, content] : copy->objects) there += content.size() - kBlobHeadBytes;
    EXPECT_EQ(rig.status().unstored_bytes, 0u) << is_uploading;
    EXPECT_EQ(there, rig.status().stored_bytes) << is_uploading;
  }
}

// As after a leader change, the leaders first see the copy when it has both the oldest and the newest object.
TEST(Tier, LaterLeadersCompleteACopyOfTheStore) {
  Rig rig;
  std::set<std::string> copied, missed;
  for (u64 seed = 0; seed < 24; ++seed) {
    if (seed == 12) copied = rig.names();
    if (seed == 16) {
      std::ranges::set_difference(rig.names(), copied, std::inserter(missed, missed.end()));
      rig.call(ShardId{0}, meta::SetTier{{.endpoint = "store", .bucket = "copy"}, {}});
    }
    rig.store(noises(10, 90'000, 100 * seed));
    rig.world.run_for(90s);
  }
  const auto copy = std::make_shared<MemoryObjects>(rig.env);
  copy->objects = rig.store_->objects;
  for (const std::string& name : missed) copy->objects.erase(name);
  const std::shared_ptr<MemoryObjects> original = std::exchange(rig.store_, copy);
  rig.world.run_for(5min);
  u64 there = 0;
  for (const auto& [name, content] : rig.store_->objects) there += content.size() - kBlobHeadBytes;
  EXPECT_EQ(rig.status().unstored_bytes, 0u);
  EXPECT_EQ(there, rig.status().stored_bytes);
}

TEST(Tier, EveryObjectIsAskedForInItsTurn) {
  TierPace pace;
  pace.check_round = 15s;
  Rig rig(pace);
  for (u64 seed = 0; seed < 12; ++seed) {
    rig.store(noises(10, 90'000, 100 * seed));
    rig.world.run_for(90s);
  }
  const std::size_t count = rig.names().size();
  rig.store_->objects.erase(*rig.names().rbegin());  // the newest of its shard
  rig.world.run_for(14 * 24 * pace.check_round + 3min);
  EXPECT_EQ(rig.names().size(), count);
}

TEST(Tier, NothingLeavesFlashWhileTheStoreIsAway) {
  Rig rig;
  rig.store_->away = true;
  const std::vector<Buffer> plain = noises(60, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.make_room_short();
  rig.world.run_for(10min);
  EXPECT_EQ(rig.segments_away(), 0u);
  rig.read_anew(plain, stored);
  rig.store_->away = false;
  rig.world.run_for(10min);
  EXPECT_GT(rig.segments_away(), 0u);
  rig.read_anew(plain, stored);
}

TEST(Tier, AnObjectThatIsGoneIsNoticedBeforeItIsNeeded) {
  Rig rig;
  rig.store_->puts_are_lost = true;
  const std::vector<Buffer> plain = noises(60, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(90s);
  rig.make_room_short();
  rig.world.run_for(60s);
  EXPECT_EQ(rig.segments_away(), 0u);
  rig.store_->puts_are_lost = false;
  rig.world.run_for(5min);
  EXPECT_GT(rig.segments_away(), 0u);
  rig.read_anew(plain, stored);
}

TEST(Tier, WhatIsStoredAgainIsFoundAtItsNewPlace) {
  Rig rig({.memory = 0});
  const std::vector<Buffer> plain = noises(60, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(90s);
  for (u16 id = 1; id <= 2; ++id) {  // so that nodes learn where the store has it
    rig.node(id).shards.shards.clear();
    ++rig.node(id).incarnation;
  }
  rig.read_anew(plain, stored);
  rig.world.run_for(2min);
  ASSERT_TRUE(rig.healthy());
  rig.store_->objects.clear();
  rig.make_room_short();
  rig.world.run_for(5min);
  ASSERT_GT(rig.segments_away(), 0u);
  rig.read_anew(plain, stored);
}

TEST(Tier, OnlyWhatIsStoredMayLeaveFlash) {
  Rig rig;
  rig.store_->away = true;
  const StoredChunks stored = rig.store(noises(20, 90'000, 1));
  rig.world.run_for(30s);
  EvictSegments op;
  op.segments.push_back(stored.chunks.front().ref.hint.segment);
  const ShardId shard = shard_of(op.segments.front());
  ASSERT_EQ(rig.shards.segment(op.segments.front()).state, SegmentState::sealed);
  EXPECT_TRUE(rig.shards.call(shard, op, hlc_of(rig.env.wall_now()))->records.empty());
  EXPECT_EQ(rig.segments_away(), 0u);
}

TEST(Tier, WrongAnswersAreNotBelieved) {
  Rig rig;
  const std::vector<Buffer> plain = noises(60, 90'000, 1);
  const StoredChunks stored = rig.store_cold(plain);
  ASSERT_GT(rig.segments_away(), 0u);
  rig.store_->wrong_answers = 3;
  rig.read_anew(plain, stored);
  EXPECT_EQ(rig.store_->wrong_answers, 0);
}

// Every stored chunk is replaced by a valid one of the same length, as another object might have.
void swap_in_other_chunks(MemoryObjects& store) {
  for (auto& [name, bytes] : store.objects)
    for (std::size_t at = kBlobHeadBytes; at < bytes.size();) {
      const std::size_t length = *codec::stored_length(as_bytes(bytes).subspan(at));
      bytes[at + length - 1] ^= 1;
      const MutableByteSpan chunk = std::as_writable_bytes(std::span(bytes)).subspan(at, length);
      const u32 checksum = crc32c(chunk.subspan(20), crc32c(chunk.first(16)));
      std::memcpy(&chunk[16], &checksum, sizeof checksum);
      ASSERT_TRUE(codec::check_chunk(chunk));
      at += length;
    }
}

TEST(Tier, BytesOfAnotherObjectAreNeverCopiedAndDoNotStayCached) {
  for (const std::string_view use : {"read", "promotion", "compaction"}) {
    SCOPED_TRACE(use);
    Rig rig;
    std::vector<Buffer> plain = noises(60, 90'000, 1);
    StoredChunks stored = rig.store_cold(plain);
    ASSERT_NE(rig.bytes_away(stored), 0u);
    const auto intact = rig.store_->objects;
    swap_in_other_chunks(*rig.store_);
    if (use == "read") {
      rig.io = rig.chunk_io();
      for (const StoredChunk& chunk : stored.chunks) (void)rig.wait(rig.io->read(chunk.ref));
    } else {
      for (auto& [id, node] : rig.nodes) node->shards.capacity = 1_GiB;
      rig.world.run_for(10s);
    }
    if (use == "promotion") rig.want(stored);
    for (int half = 0; half < 3 && use == "compaction"; ++half)
      rig.drop_half(std::exchange(plain, {}), std::exchange(stored, {}), plain, stored);
    rig.world.run_for(use == "compaction" ? 12min : 10s);
    for (const auto& [name, bytes] : intact)
      if (rig.store_->objects.contains(name)) rig.store_->objects[name] = bytes;
    rig.read_anew(plain, stored);
  }
}

TEST(Tier, WhatFlashLosesIsMadeAnewFromTheStore) {
  Rig rig;
  const std::vector<Buffer> plain = noises(60, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(90s);
  for (u16 id = 1; id <= 2; ++id) {  // 2+1 survives the loss of one
    rig.node(id).shards.shards.clear();
    ++rig.node(id).incarnation;
  }
  rig.read_anew(plain, stored);
  rig.world.run_for(2min);
  EXPECT_TRUE(rig.healthy());
  rig.store_->away = true;
  rig.read_anew(plain, stored);
}

TEST(Tier, WhatIsReadOftenComesBackToFlash) {
  Rig rig({.memory = 0});
  const std::vector<Buffer> plain = noises(400, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(90s);
  rig.make_room_short();
  rig.world.run_for(60s);
  const std::size_t away = rig.segments_away();
  ASSERT_GT(away, 4u);
  for (auto& [id, node] : rig.nodes) node->shards.capacity *= 4;
  for (int turn = 0; turn < 3; ++turn) rig.read_anew(plain, stored);
  rig.world.run_for(60s);
  EXPECT_LT(rig.segments_away(), away / 2);
  rig.read_anew(plain, stored);
}

TEST(Tier, ReadersOfOneChunkShareOneRequest) {
  Rig rig;
  const std::vector<Buffer> plain = noises(60, 90'000, 1);
  const StoredChunks stored = rig.store_cold(plain);
  const auto cold = std::ranges::find_if(stored.chunks, [&](const StoredChunk& chunk) {
    return rig.shards.segment(chunk.ref.hint.segment).state == SegmentState::away;
  });
  ASSERT_NE(cold, stored.chunks.end());
  std::vector<std::unique_ptr<ChunkIo>> clients;
  for (int i = 0; i < 100; ++i) clients.push_back(rig.chunk_io());
  const u64 before = rig.store_->gets;
  const auto read_all = [](Rig* self, std::vector<std::unique_ptr<ChunkIo>>* all,
                           meta::ChunkRef ref) -> Task<Result<void>> {
    std::vector<Task<Result<Buffer>>> reads;
    for (const auto& one : *all) reads.push_back(one->read(ref));
    for (const Result<Buffer>& one : co_await runtime::join_all(self->env.executor(), std::move(reads)))
      if (!one) co_return fail(one.error());
    co_return Result<void>();
  };
  EXPECT_TRUE(rig.wait(read_all(&rig, &clients, cold->ref)));
  EXPECT_LE(rig.store_->gets, before + 2);
}

// Clients wait for room only if there is one.
TEST(Tier, LeadersSayThatThereIsAStoreBeforeItHasAnything) {
  Rig rig;
  rig.world.run_for(10s);
  EXPECT_NE(rig.wait(rig.router.call(ShardId{0}, StorageSummary()))->store_looked, Hlc{});
}

TEST(Tier, ReadsInOrderDoNotWaitForEachSegment) {
  Rig rig;
  const std::vector<Buffer> plain = noises(1000, 90'000, 1);
  const StoredChunks stored = rig.store_cold(plain);
  const std::size_t away = rig.segments_away();
  ASSERT_GT(away, 10u);
  rig.store_->answers_after = 1s;
  rig.store_->gets = 0;
  const runtime::Instant began = rig.env.now();
  rig.read_anew(plain, stored);
  EXPECT_LT(rig.env.now() - began, 1s * away / 2);
  EXPECT_LT(rig.store_->gets, away + 10);
}

// Clients that read a long file, and say what they will read next.
struct LongFile : Rig {
  std::vector<Buffer> plain;
  StoredChunks stored;
  ClientGets gets{*store_};

  LongFile() : plain(noises(1000, 90'000, 1)), stored(store_cold(plain)) {}
  struct Compacted {};
  explicit LongFile(Compacted) {
    const std::vector<Buffer> twice = noises(1000, 90'000, 1);
    drop_half(twice, store(twice), plain, stored);
    world.run_for(15min);
    make_room_short();
    world.run_for(30s);
  }

  std::unique_ptr<ChunkIo> client(u64 session) {
    return ChunkIo::create({env, ServiceRig::client, router, SessionId{session}, key_of(volume)},
                           {.cache_bytes = 0, .signed_gets = &gets});
  }
  void expect_more(ChunkIo& io, std::size_t at) const {
    constexpr std::size_t kTold = 100;
    if (at % kTold != 0) return;
    std::vector<meta::ChunkRef> next;
    for (std::size_t i = at; i < std::min(at + 2 * kTold, plain.size()); ++i)
      next.push_back(stored.chunks[i].ref);
    io.expect(std::move(next));
  }
  void read_with(const std::vector<std::unique_ptr<ChunkIo>>& clients) {
    store_->gets = 0;
    for (std::size_t i = 0; i < plain.size(); ++i)
      for (const auto& one : clients) {
        const Result<Buffer> back = wait(one->read(stored.chunks[i].ref));
        ASSERT_TRUE(back) << i << ": " << back.error().to_string();
        EXPECT_TRUE(*back == plain[i]) << i;
        expect_more(*one, i);
      }
  }
  ChunkIoStats read_alone() {
    std::vector<std::unique_ptr<ChunkIo>> one;
    one.push_back(client(100));
    read_with(one);
    return one.front()->stats();
  }
};

TEST(Tier, AClientAloneWithALongFileReadsItFromTheStoreItself) {
  LongFile file;
  const std::size_t away = file.segments_away();
  ASSERT_GT(away, 10u);
  EXPECT_GT(file.read_alone().store_bytes, away * 1'900'000 * 8 / 10);
  EXPECT_LT(file.store_->gets, away * 2 / 3);  // several segments with one request
}

TEST(Tier, AClientThatDoesNotReachTheStoreReadsThroughNodes) {
  LongFile file;
  file.gets.no_way = true;
  EXPECT_EQ(file.read_alone().store_bytes, 0u);
  EXPECT_EQ(file.gets.gets, 1u);
  EXPECT_LT(file.store_->gets, file.segments_away() * 2 / 3);
}

TEST(Tier, AnnouncedReadsDoNotWaitForEachRequest) {
  for (const bool no_way : {false, true}) {
    LongFile file;
    file.gets.no_way = no_way;
    file.store_->answers_after = 1s;
    const runtime::Instant began = file.env.now();
    file.read_alone();
    EXPECT_LT(file.env.now() - began, 1s * file.segments_away() * 2 / 3);
  }
}

TEST(Tier, ChunksThatHaveMovedComeAheadToo) {
  LongFile file{LongFile::Compacted()};
  const std::size_t away = file.segments_away();
  ASSERT_GT(away, 5u);
  ASSERT_GT(file.status().moved_bytes, file.plain.size() * 90'000 * 8 / 10);
  file.shards.calls_made.clear();
  EXPECT_GT(file.read_alone().store_bytes, away * 1'000'000);
  EXPECT_LT(file.shards.calls_made[FindChunks::kKind], file.plain.size() / 10);
}

TEST(Tier, ManyReadersDoNotFillANodesMemory) {
  Rig rig({.memory = 8_MiB});
  rig.store_cold(noises(400, 90'000, 1));
  rig.store_->answers_after = 10s;
  const u64 before = rig.store_->gets;
  std::size_t expected = 0;
  for (u16 i = 0; i < rig.shards.count(); ++i)
    for (const auto& [key, value] : rig.shards.shard(ShardId{i}).rows) {
      if (!key.starts_with(kSegmentPrefix)) continue;
      const SegmentRecord record = *wire::decode<SegmentRecord>(as_bytes(value));
      if (record.state != SegmentState::away) continue;
      ++expected;
      EXPECT_TRUE(rig.wait(net::call(rig.client, "n1", StoredExpect{record.id}, 1s)));
    }
  rig.world.run_for(1s);
  EXPECT_GT(expected, 5u);
  EXPECT_EQ(rig.store_->gets - before, 4u);
}

TEST(Tier, AClientDoesNotBelieveTheStore) {
  LongFile file;
  file.gets.spoils = true;
  file.read_alone();
}

// A read does not show this, because it verifies each chunk again.
TEST(Tier, ADamagedSegmentIsNotCached) {
  Rig rig;
  int taken = 0;
  runtime::Scope scope(rig.env.executor());
  scope.spawn(take_if_good(rig.env, SegmentId{1}, noises(1, 90'000, 1).front(),
                           [&taken](SegmentId, Buffer) { ++taken; }));
  rig.world.run_for(1s);
  EXPECT_EQ(scope.running(), 0u);
  EXPECT_EQ(taken, 0);
}

TEST(Tier, ReadersOfOneLongFileShareRequests) {
  LongFile file;
  std::vector<std::unique_ptr<ChunkIo>> clients;
  for (u64 i = 0; i < 20; ++i) clients.push_back(file.client(100 + i));
  file.read_with(clients);
  EXPECT_LT(file.store_->gets, file.segments_away());
}

}  // namespace claudefs::data::tier_test
