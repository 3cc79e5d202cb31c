// Goal: a part of a chunk is right or an error, whatever befell the copies, and costs little if the chunk
// has a proof or is known. Method: read parts again and again while nodes go, copies lie and segments
// disappear.
#include "codec/chunk_proof.h"
#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace piece_read_test {

using namespace std::chrono_literals;

constexpr u32 kChunk = 120'000;

Buffer text(std::size_t size, u64 seed) {
  std::mt19937_64 random(seed);
  std::string out;
  while (out.size() < size) out += fmt::format("line {} of the text\n", random() % 5000);
  out.resize(size);
  return Buffer::adopt(std::move(out));
}

struct PieceRig : ServiceRig {
  std::vector<Buffer> plain;
  StoredChunks stored;
  PieceRig(u16 nodes, std::size_t chunks, bool compressible = false, u32 level = 2) : ServiceRig(nodes) {
    router.level = level;
    router.rebuild();
    for (std::size_t i = 0; i < chunks; ++i)
      plain.push_back(compressible ? text(kChunk, i) : noises(1, kChunk, i).front());
    stored = store(plain);
  }
  Result<Buffer> part(std::size_t chunk, u32 offset, u32 length) {
    return wait(io->read_part(stored.chunks[chunk].ref, offset, length));
  }
  void expect_part(std::size_t chunk, u32 offset, u32 length) {
    const Result<Buffer> got = part(chunk, offset, length);
    ASSERT_TRUE(got) << got.error().to_string();
    EXPECT_TRUE(*got == plain[chunk].slice(offset, length)) << chunk << ": " << offset;
  }
  // Everywhere in all chunks, and far enough from each other that nobody takes the chunk whole for it.
  void expect_parts(u32 step = 7919) {
    for (u32 offset = 0; offset + 4096 <= kChunk; offset += step)
      for (std::size_t chunk = 0; chunk < plain.size(); ++chunk) expect_part(chunk, offset, 4096);
    for (std::size_t chunk = 0; chunk < plain.size(); ++chunk) expect_part(chunk, kChunk - 1, 1);
  }
  std::string& bytes_of(const SegmentRecord& record, unsigned index) {
    return node(record.nodes[index].value).shards.shards.at(record.key_of(index));
  }
};

TEST(PieceRead, WithoutAProofOnlyTheFirstReadOfAChunkTakesItWhole) {
  for (const bool compressible : {false, true}) {
    SCOPED_TRACE(compressible);
    // More chunks than may be read in close sequence. Some of them cross from one shard to the next.
    PieceRig rig(3, 70, compressible, compressible ? 2 : 1);
    rig.expect_parts();
    EXPECT_EQ(rig.io->stats().chunks_read, 70u);
    const u64 parts = rig.io->stats().parts_read;
    EXPECT_EQ(parts, 15u * 70);
    rig.expect_part(3, 0, kChunk);  // a large part
    EXPECT_EQ(rig.io->stats().parts_read, parts);
  }
}

TEST(PieceRead, WithAProofEvenTheFirstReadIsSmall) {
  for (const bool encrypt : {true, false}) {
    PieceRig rig(3, 40);
    rig.io->set_codec({{}, encrypt});
    rig.stored = rig.store(rig.plain);
    rig.io = rig.chunk_io();
    for (std::size_t chunk = 0; chunk < 40; ++chunk) rig.expect_part(chunk, 50'000, 4096);
    EXPECT_EQ(rig.client.received, 40 * (codec::kBlockLength + codec::proof_length(kChunk)));
    rig.expect_parts();
    EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  }
}

TEST(PieceRead, ProofsAreNotReclaimable) {
  ServiceRig rig(3);
  rig.store(noises(100, codec::kProvedLeast + 1, 1));  // such chunks have the largest share of proofs
  rig.world.run_for(30s);
  EXPECT_GT(rig.status().full, rig.status().live_bytes);
  EXPECT_EQ(rig.status().reclaimable_bytes, 0u);
}

TEST(PieceRead, ProofsMoveWithTheirChunks) {
  PieceRig rig(3, 60);
  StoredChunks gone, kept;
  for (std::size_t i = 0; i < 60; ++i) (i % 4 < 2 ? kept : gone).chunks.push_back(rig.stored.chunks[i]);
  rig.refer(gone, -1);
  rig.world.run_for(40s);
  ASSERT_EQ(rig.shards.segment(kept.chunks[0].ref.hint.segment).state, SegmentState::dead);
  rig.io = rig.chunk_io();
  for (std::size_t i = 0; i < 60; ++i)
    if (i % 4 < 2) rig.expect_part(i, 70'000, 4096);
  EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  rig.refer(kept, -1);
  rig.world.run_for(20s);
  EXPECT_EQ(rig.shards_held(), 0u) << "the proofs do not hold the new segments back";
}

TEST(PieceRead, AWrongProofOrBlockLeadsToTheWholeChunk) {
  for (const u32 damaged_at : {50'100u, kChunk + 100}) {
    PieceRig rig(3, 10);
    rig.bytes_of(rig.segment_of(rig.stored), 0)[damaged_at] ^= 1;
    rig.expect_part(0, 50'000, 4096);
    EXPECT_EQ(rig.io->stats().chunks_read, 1u);
  }
}

TEST(PieceRead, ChunksThatFitIntoTheCacheEndUpThere) {
  PieceRig rig(3, 100);
  rig.io = rig.chunk_io(16 << 20);
  rig.expect_parts();
  EXPECT_EQ(rig.io->stats().parts_read, 4u * 100);
  EXPECT_EQ(rig.io->stats().chunks_read, 100u);
}

TEST(PieceRead, PartsThatAreReadTogetherShareOneFetch) {
  PieceRig rig(3, 4, true);
  std::vector<runtime::Task<Result<Buffer>>> reads;
  for (u32 i = 0; i < 20; ++i) reads.push_back(rig.io->read_part(rig.stored.chunks[1].ref, i * 5000, 4096));
  const auto all = sim::run(rig.world, rig.env, runtime::join_all(rig.env.executor(), std::move(reads)));
  for (u32 i = 0; i < 20; ++i) EXPECT_TRUE(*(*all)[i] == rig.plain[1].slice(i * 5000, 4096));
  EXPECT_EQ(rig.io->stats().chunks_read, 1u);
}

TEST(PieceRead, WhoReadsAChunkBackwardsGetsItWhole) {
  PieceRig rig(3, 20, false, 1);
  rig.io = rig.chunk_io(1 << 20);
  for (int round = 0; round < 2; ++round) {
    for (u32 at = kChunk / 4096; at-- > 0;) rig.expect_part(0, at * 4096, 4096);
    for (std::size_t other = 1; other < 20; ++other) rig.expect_part(other, 0, 4096);  // fills the cache
  }
  EXPECT_LE(rig.io->stats().parts_read, 30u);
  EXPECT_LE(rig.io->stats().chunks_read, 22u);
}

TEST(PieceRead, AnyNodeMayBeAway) {
  for (const u16 count : {2, 3, 6}) {
    PieceRig rig(count, 70);
    rig.expect_parts(50'000);
    const u64 whole = rig.io->stats().chunks_read;
    for (u16 down = 1; down <= count; ++down) {
      rig.node(down).down = true;
      rig.expect_parts(30'011);
      rig.node(down).down = false;
      rig.world.run_for(5s);
    }
    EXPECT_EQ(rig.io->stats().chunks_read, whole) << "parts are rebuilt from parts";
  }
}

// One holder has bytes that pass its own checksums but are wrong.
TEST(PieceRead, LiesAreFoundReadAroundAndReplaced) {
  for (const bool compressible : {false, true}) {
    for (unsigned liar = 0; liar < 2; ++liar) {
      PieceRig rig(3, 70, compressible);
      rig.expect_parts(50'000);
      const SegmentRecord record = rig.segment_of(rig.stored);
      for (char& byte : rig.bytes_of(record, liar)) byte = static_cast<char>(byte ^ 1);
      rig.expect_parts(30'011);
      rig.world.run_for(20s);
      EXPECT_GT(rig.segment_of(rig.stored).generation, record.generation);
      rig.expect_parts(30'011);
    }
  }
}

TEST(PieceRead, JournalsAndWhatBecomesOfThem) {
  ServiceRig rig(3);
  const std::vector<Buffer> plain = noises(1, kChunk, 1);
  const StoredChunks stored = rig.store(plain);
  ASSERT_EQ(rig.segment_of(stored).state, SegmentState::open);
  const auto expect_part = [&](u32 offset) {
    const Result<Buffer> got = rig.wait(rig.io->read_part(stored.chunks[0].ref, offset, 4096));
    ASSERT_TRUE(got) << got.error().to_string();
    EXPECT_TRUE(*got == plain[0].slice(offset, 4096));
  };
  expect_part(70'000);
  expect_part(20'000);
  EXPECT_EQ(rig.io->stats().parts_read, 1u);
  rig.world.run_for(30s);
  ASSERT_EQ(rig.segment_of(stored).state, SegmentState::sealed);
  for (u32 offset = 0; offset < 100'000; offset += 20'000) expect_part(offset);
}

TEST(PieceRead, RefusesPartsThatNoChunkHas) {
  PieceRig rig(3, 4);
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(rig.part(0, kChunk - 10, 11).error().code, Errc::corrupt);
    EXPECT_EQ(rig.part(0, ~u32{0}, 1).error().code, Errc::corrupt);
    EXPECT_TRUE(rig.part(0, 5, 0)->empty());
  }
}

}  // namespace piece_read_test
}  // namespace claudefs::data
