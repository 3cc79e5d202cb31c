// Goal: acknowledged data can be read as long as no more nodes fail than the layout survives, and nothing
// else is ever returned. Method: real handlers over stores in memory, which are taken down, filled and
// damaged.
#include <gtest/gtest.h>

#include "base/tests/noise.h"
#include "data/messages.h"
#include "data/tests/fake_cluster.h"

namespace claudefs::data {
namespace chunk_io_test {

using namespace std::chrono_literals;

std::vector<Buffer> noises(std::size_t count, std::size_t size, u64 seed = 100) {
  std::vector<Buffer> out;
  for (std::size_t i = 0; i < count; ++i) out.push_back(noise(size, seed + i));
  return out;
}
struct Rig : FakeCluster {
  std::unique_ptr<ChunkIo> io;
  explicit Rig(u16 count, u64 cache_bytes = 0) : FakeCluster(count), io(chunk_io(cache_bytes)) {}
  StoredChunks store(const std::vector<Buffer>& plain) {
    Result<StoredChunks> stored = wait(io->store(plain));
    EXPECT_TRUE(stored) << stored.error().to_string();
    if (!stored) return {};
    refer(*stored);
    return std::move(*stored);
  }
  void expect_reads(const std::vector<Buffer>& plain, const StoredChunks& stored) {
    ASSERT_EQ(plain.size(), stored.chunks.size());
    for (std::size_t i = 0; i < plain.size(); ++i) {
      const Result<Buffer> back = wait(io->read(stored.chunks[i].ref));
      ASSERT_TRUE(back) << i << ": " << back.error().to_string();
      EXPECT_TRUE(*back == plain[i]) << i;
    }
  }
  Errc store_error(std::vector<Buffer> plain) {
    const Result<StoredChunks> stored = wait(io->store(std::move(plain)));
    return stored ? Errc::ok : stored.error().code;
  }
};

TEST(ChunkIo, RoundTripsInEveryClusterSize) {
  for (const u16 count : {1, 2, 3, 6, 7}) {
    SCOPED_TRACE(count);
    Rig rig(count);
    std::vector<Buffer> little = noises(5, 3000), much = noises(40, 100'000, 500);
    much.push_back(Buffer::zeros(1 << 20));
    const StoredChunks a = rig.store(little), b = rig.store(much);
    rig.expect_reads(little, a);
    rig.expect_reads(much, b);
    EXPECT_EQ(rig.shards.segment(a.chunks[0].ref.hint.segment).state, SegmentState::open);
    const SegmentRecord sealed = rig.shards.segment(b.chunks[0].ref.hint.segment);
    EXPECT_EQ(sealed.state, SegmentState::sealed);
    EXPECT_EQ(sealed.layout, policy_layout(count));
    EXPECT_EQ(rig.io->stats().degraded_reads, 0u);
    EXPECT_GT(b.valid_until, hlc_of(rig.env.wall_now()));
  }
}

TEST(ChunkIo, EqualContentIsStoredOnce) {
  Rig rig(3);
  std::vector<Buffer> plain = noises(10, 80'000);
  plain.push_back(plain[3]);
  const StoredChunks first = rig.store(plain);
  EXPECT_EQ(first.chunks[10].ref, first.chunks[3].ref);
  EXPECT_EQ(first.chunks[10].new_stored_bytes, 0u);
  EXPECT_GT(first.chunks[3].new_stored_bytes, 0u);
  const u64 writes = rig.node(1).shards.writes;
  const StoredChunks second = rig.store(plain);
  for (std::size_t i = 0; i < plain.size(); ++i) {
    EXPECT_EQ(second.chunks[i].ref, first.chunks[i].ref);
    EXPECT_EQ(second.chunks[i].new_stored_bytes, 0u);
  }
  EXPECT_EQ(rig.node(1).shards.writes, writes);
  EXPECT_EQ(rig.io->stats().chunks_deduplicated, 12u);
}

// A client that encrypts must never refer to chunks that are stored as plain text.
TEST(ChunkIo, UnencryptedContentIsFoundOnlyByWhoDoesNotEncrypt) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(5, 80'000);
  const auto store = [&](bool encrypt) {
    rig.io->set_codec({{}, encrypt});
    return rig.store(plain);
  };
  const StoredChunks open = store(false), closed = store(true), open_again = store(false),
                     closed_again = store(true);
  for (std::size_t i = 0; i < plain.size(); ++i) {
    EXPECT_NE(open.chunks[i].ref.hash, closed.chunks[i].ref.hash);
    EXPECT_EQ(open.chunks[i].new_stored_bytes, plain[i].size() + 20);
    EXPECT_EQ(closed.chunks[i].new_stored_bytes, plain[i].size() + codec::kMaxChunkOverhead);
    EXPECT_EQ(open_again.chunks[i].ref, open.chunks[i].ref);
    EXPECT_EQ(closed_again.chunks[i].ref, closed.chunks[i].ref);
    EXPECT_EQ(rig.wait(rig.io->read(open.chunks[i].ref)).value(), plain[i]);
    EXPECT_EQ(rig.wait(rig.io->read(closed.chunks[i].ref)).value(), plain[i]);
  }
}

TEST(ChunkIo, SegmentsStayBelowTheirLimitAndAreEven) {
  Rig rig(3);
  const StoredChunks stored = rig.store(noises(50, 130'000));
  std::map<SegmentId, u64> bytes;
  for (const StoredChunk& chunk : stored.chunks) bytes[chunk.ref.hint.segment] += chunk.ref.hint.length;
  EXPECT_EQ(bytes.size(), 4u);
  for (const auto& [id, size] : bytes) {
    EXPECT_LE(size, u64{2} << 20);
    EXPECT_GT(size, u64{1} << 20);
  }
}

// Tries every set of nodes whose loss the layout survives.
TEST(ChunkIo, EveryToleratedErasureReadsBack) {
  for (const u16 count : {2, 3, 6}) {
    Rig rig(count);
    const std::vector<Buffer> plain = noises(12, 90'000);
    const StoredChunks stored = rig.store(plain);
    for (u32 mask = 1; mask < 1u << count; ++mask) {
      if (std::popcount(mask) > policy_layout(count).parity_shards) continue;
      SCOPED_TRACE(fmt::format("{} nodes, down: {:b}", count, mask));
      for (u16 i = 1; i <= count; ++i) rig.node(i).down = (mask >> (i - 1) & 1) != 0;
      rig.expect_reads(plain, stored);
    }
    EXPECT_GT(rig.io->stats().degraded_reads, 0u);
  }
}

TEST(ChunkIo, AHungNodeIsReadAround) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(6, 90'000);
  const StoredChunks stored = rig.store(plain);
  rig.node(2).hung = true;
  const runtime::Instant began = rig.env.now();
  rig.expect_reads(plain, stored);
  EXPECT_LT(rig.env.now() - began, 3s);
}

TEST(ChunkIo, SlowReadsDoNotHoldUpWrites) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(6, 90'000);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.shards.segment(stored.chunks[0].ref.hint.segment);
  for (const std::size_t shard : {0, 1}) {
    rig.node(record.nodes[shard].value).hung = true;
    ASSERT_TRUE(rig.wait(rig.io->read(stored.chunks[5 * shard].ref)));
    rig.node(record.nodes[shard].value).hung = false;
  }
  const runtime::Instant began = rig.env.now();
  rig.store(noises(6, 90'000, 200));
  rig.store(noises(1, 5000, 300));
  EXPECT_LT(rig.env.now() - began, 100ms);
}

TEST(ChunkIo, DamagedShardsAreRebuiltAndLyingOnesFoundOut) {
  Rig rig(6);
  const std::vector<Buffer> plain = noises(12, 90'000);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.shards.segment(stored.chunks[0].ref.hint.segment);
  FakeNode& damaged = rig.node(record.nodes[0].value);
  damaged.shards.damaged.insert(record.key_of(0));
  // This shard has wrong bytes whose checksums match, so only the chunk's hash can detect the damage.
  for (char& c : rig.node(record.nodes[1].value).shards.shards.at(record.key_of(1))) c ^= 1;
  // A chunk that needs both shards may be readable or not; all others must be readable.
  u32 good = 0;
  for (std::size_t i = 0; i < plain.size(); ++i) {
    const Result<Buffer> back = rig.wait(rig.io->read(stored.chunks[i].ref));
    if (back) EXPECT_TRUE(*back == plain[i]);
    if (back)
      ++good;
    else
      EXPECT_EQ(back.error().code, Errc::corrupt);
  }
  EXPECT_GE(good, 6u);
  ShardHolds ask;
  ask.keys = {record.key_of(0)};
  const auto held = rig.wait(rig.calls.call(record.nodes[0], ask, 1s));
  // The damaged shard does not count as held, so that repair replaces it.
  EXPECT_EQ(held->message.held, std::vector<u8>{0});
}

TEST(ChunkIo, TooManyLostIsAnErrorInTime) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(4, 90'000);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.shards.segment(stored.chunks[0].ref.hint.segment);
  rig.node(record.nodes[0].value).down = rig.node(record.nodes[1].value).down = true;
  EXPECT_EQ(rig.wait(rig.io->read(stored.chunks[0].ref)).error().code, Errc::unavailable);
  rig.node(record.nodes[0].value).down = rig.node(record.nodes[1].value).down = false;
  rig.world.run_for(5s);
  rig.node(record.nodes[0].value).shards.shards.clear();
  rig.node(record.nodes[1].value).shards.shards.clear();
  EXPECT_EQ(rig.wait(rig.io->read(stored.chunks[0].ref)).error().code, Errc::corrupt);
}

TEST(ChunkIo, WritesGoOnWithNodesDown) {
  for (const bool known : {false, true}) {
    SCOPED_TRACE(known);
    Rig rig(3);
    rig.node(2).down = true;
    rig.node(2).hidden = known;
    rig.router.rebuild();
    const std::vector<Buffer> little = noises(3, 5000), much = noises(10, 90'000, 300);
    const StoredChunks a = rig.store(little), b = rig.store(much);
    const SegmentRecord record = rig.shards.segment(b.chunks[0].ref.hint.segment);
    EXPECT_EQ(record.layout, (Layout{1, 1}));
    EXPECT_EQ(std::ranges::count(record.nodes, NodeId{2}), 0);
    rig.expect_reads(little, a);
    rig.node(1).down = true;  // one more node fails
    rig.expect_reads(little, a);
    rig.expect_reads(much, b);
  }
}

TEST(ChunkIo, ANodeThatRefusesForeverHoldsNobodyUp) {
  Rig rig(3);
  rig.node(2).shards.write_error = Errc::busy;
  const runtime::Instant began = rig.env.now();
  const std::vector<Buffer> much = noises(10, 90'000, 300);
  const StoredChunks stored = rig.store(much);
  EXPECT_LT(rig.env.now() - began, 2s);
  rig.expect_reads(much, stored);
}

TEST(ChunkIo, OneLivingNodeOfThreeIsNotEnough) {
  Rig rig(3);
  rig.node(2).down = rig.node(3).down = true;
  EXPECT_EQ(rig.store_error(noises(1, 5000)), Errc::unavailable);
  EXPECT_EQ(rig.store_error(noises(5, 100'000)), Errc::unavailable);
  rig.node(3).down = false;
  rig.world.run_for(5s);
  EXPECT_EQ(rig.store_error(noises(1, 5000)), Errc::ok);
}

TEST(ChunkIo, FullNodesAreAvoidedUntilAllAreFull) {
  Rig rig(3);
  rig.node(1).shards.full = rig.node(1).journal.full = true;
  const std::vector<Buffer> little = noises(3, 5000), much = noises(10, 90'000, 300);
  const StoredChunks a = rig.store(little), b = rig.store(much);
  rig.expect_reads(little, a);
  rig.expect_reads(much, b);
  rig.node(2).shards.full = true;
  const runtime::Instant began = rig.env.now();
  EXPECT_EQ(rig.store_error(noises(10, 90'000, 900)), Errc::no_space);
  EXPECT_LT(rig.env.now() - began, 5s);
  // If only the journals are full, small writes still work.
  for (u16 i = 1; i <= 3; ++i) {
    rig.node(i).journal.full = true;
    rig.node(i).shards.full = false;
  }
  EXPECT_EQ(rig.store_error(noises(2, 5000, 950)), Errc::ok);
}

// Two of three nodes are up, and one of them is full for some seconds.
TEST(ChunkIo, AFullNodeIsAskedAgainWhileTheOthersAreTooFew) {
  for (const u32 size : {5000, 90'000}) {
    Rig rig(3);
    rig.node(3).down = rig.node(3).hidden = true;
    rig.router.rebuild();
    rig.node(2).shards.full = rig.node(2).journal.full = true;
    runtime::Scope scope(rig.env.executor());
    scope.spawn([](Rig* at) -> runtime::Task<void> {
      co_await at->env.executor().sleep(5s);
      at->node(2).shards.full = at->node(2).journal.full = false;
    }(&rig));
    const runtime::Instant began = rig.env.now();
    const std::vector<Buffer> plain = noises(10, size, 300);
    rig.expect_reads(plain, rig.store(plain));
    EXPECT_LT(rig.env.now() - began, 8s);
  }
}

TEST(ChunkIo, LittleWritesShareAppends) {
  Rig rig(3);
  std::vector<runtime::Task<Result<StoredChunks>>> stores;
  std::vector<Buffer> plain = noises(60, 4096);
  for (const Buffer& chunk : plain) stores.push_back(rig.io->store({chunk}));
  auto all = sim::run(rig.world, rig.env, runtime::join_all(rig.env.executor(), std::move(stores)));
  std::set<SegmentId> segments;
  for (std::size_t i = 0; i < plain.size(); ++i) {
    ASSERT_TRUE((*all)[i]);
    segments.insert((*all)[i]->chunks[0].ref.hint.segment);
    EXPECT_TRUE(*rig.wait(rig.io->read((*all)[i]->chunks[0].ref)) == plain[i]);
  }
  EXPECT_LE(segments.size(), 2u);
}

TEST(ChunkIo, AnOpenSegmentIsReadAfterItWasSealedOrItsHintWentStale) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(4, 9000);
  StoredChunks stored = rig.store(plain);
  rig.expect_reads(plain, stored);
  SegmentRecord open = rig.shards.segment(stored.chunks[0].ref.hint.segment);
  SealFromJournal seal{open.id, 1, 2, 1, {NodeId{1}, NodeId{2}, NodeId{3}}};
  const auto sealed = rig.wait(rig.calls.call(open.journals[1], seal, 10s));
  ASSERT_TRUE(sealed);
  SealSegments op;
  op.segments.push_back({open.id, 1, {2, 1}, seal.nodes, sealed->message.length});
  ASSERT_TRUE(rig.shards.call(shard_of(open.id), op, hlc_of(rig.env.wall_now())));
  for (auto& [id, node] : rig.nodes) {
    node->journal.segments_held.clear();
    node->journal.dropped.insert(open.id);
  }
  rig.expect_reads(plain, stored);  // the remembered record still says "open"
  // The hints are empty, or point to a segment that is gone.
  stored.chunks[0].ref.hint = {};
  stored.chunks[1].ref.hint.segment = make_segment_id(SiteId{0}, ShardId{1}, 12345);
  stored.chunks[2].ref.hint.offset = 1 << 20;
  rig.expect_reads(plain, stored);
}

TEST(ChunkIo, AClosedJournalSegmentIsLeftForAnother) {
  Rig rig(2);
  const StoredChunks first = rig.store(noises(1, 5000, 1));
  const SegmentId id = first.chunks[0].ref.hint.segment;
  (void)rig.wait(rig.node(1).journal.close(id));
  const StoredChunks second = rig.store(noises(1, 5000, 2));
  EXPECT_NE(second.chunks[0].ref.hint.segment, id);
  // The other journal may have accepted the refused append. Its bytes are in no answer, and sealing them does
  // no harm.
  rig.expect_reads(noises(1, 5000, 1), first);
  rig.expect_reads(noises(1, 5000, 2), second);
}

TEST(ChunkIo, ConcurrentReadsShareOneFetchAndTheCacheAnswersLater) {
  Rig rig(3, 1 << 20);
  const std::vector<Buffer> plain = noises(4, 90'000);
  const StoredChunks stored = rig.store(plain);
  std::vector<runtime::Task<Result<Buffer>>> reads;
  for (int i = 0; i < 20; ++i) reads.push_back(rig.io->read(stored.chunks[1].ref));
  auto all = sim::run(rig.world, rig.env, runtime::join_all(rig.env.executor(), std::move(reads)));
  for (const auto& back : *all) EXPECT_TRUE(*back == plain[1]);
  EXPECT_EQ(rig.io->stats().chunks_read, 1u);
  rig.expect_reads({plain[1]}, {{stored.chunks[1]}, {}});
  EXPECT_EQ(rig.io->stats().cache_hits, 1u);
}

TEST(ChunkIo, KeepsCopiesOfTheLatestChunksThatFit) {
  Rig rig(3, 200'000);
  const std::vector<Buffer> plain = noises(3, 90'000);
  const StoredChunks stored = rig.store(plain);
  for (std::size_t i = 0; i < plain.size(); ++i) {
    Buffer reused = Buffer::copy_of(plain[i]);
    rig.io->keep(stored.chunks[i].ref.hash, reused);
    std::ranges::fill(reused.mutable_span(), std::byte{0});
  }
  rig.expect_reads({plain[1], plain[2]}, {{stored.chunks[1], stored.chunks[2]}, {}});
  EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  rig.expect_reads({plain[0]}, {{stored.chunks[0]}, {}});
  EXPECT_EQ(rig.io->stats().chunks_read, 1u);
}

TEST(ChunkIo, RefusesWhatIsNoChunk) {
  Rig rig(1);
  EXPECT_EQ(rig.store_error({Buffer()}), Errc::invalid_argument);
  EXPECT_EQ(rig.store_error({Buffer::zeros((1 << 20) + 1)}), Errc::invalid_argument);
  EXPECT_EQ(rig.store_error({}), Errc::ok);
}

TEST(ChunkIo, DestroyedInTheMiddleOfEverything) {
  for (int steps = 1; steps < 40; ++steps) {
    Rig rig(3);
    runtime::Scope scope(rig.env.executor());
    std::optional<Result<StoredChunks>> out;
    scope.spawn(sim::detail::keep_value(rig.io->store(noises(8, 90'000)), out));
    std::optional<Result<StoredChunks>> little;
    scope.spawn(sim::detail::keep_value(rig.io->store(noises(1, 4096)), little));
    rig.world.run_for(runtime::Duration(steps * 100'000));
  }
}

}  // namespace chunk_io_test
}  // namespace claudefs::data
