// Goal: a part of a chunk is right or an error, whatever befell the copies, and costs little if the chunk
// has a proof or is known. Method: read parts again and again while nodes go, copies lie and segments
// disappear.
#include "codec/chunk_proof.h"
#include "data/tests/service_rig.h"
#include "meta/data_path.h"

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
  PieceRig(u16 nodes, std::size_t chunks, bool compressible = false, u32 level = 2,
           runtime::Duration reduce_after = kReduceAfter)
      : ServiceRig(nodes, 1, kScrubEvery, reduce_after) {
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

// About 2:1 with LZ4, and more with zstd.
std::vector<Buffer> tables(std::size_t count) {
  std::vector<Buffer> out;
  for (std::mt19937_64 random(count); out.size() < count;) {
    std::string rows;
    while (rows.size() < kChunk) rows += fmt::format("{:016x}, a row of the table\n", random());
    rows.resize(kChunk);
    out.push_back(Buffer::adopt(std::move(rows)));
  }
  return out;
}

struct CompressedRig : PieceRig {
  explicit CompressedRig(std::size_t chunks, codec::ChunkCodecOptions how = {},
                         runtime::Duration reduce_after = kReduceAfter)
      : PieceRig(3, 0, true, meta::kDataPathLevel, reduce_after) {
    give_key();
    io->set_codec(how);
    stored = store(plain = tables(chunks));
    restart_client();
  }
  // The new client knows where the chunks lie, as it does after it has fetched their extents.
  void restart_client(u64 cache_bytes = 0) {
    io = chunk_io(cache_bytes);
    std::vector<meta::ChunkRef> refs;
    for (const StoredChunk& each : stored.chunks) refs.push_back(each.ref);
    io->prefetch_places(refs);
    world.run_for(10ms);
    client.calls = client.received = 0;
    for (auto& [id, each] : nodes) each->shards.reads = 0;
  }
  void expect_part_of_each(u32 offset) {
    for (std::size_t chunk = 0; chunk < plain.size(); ++chunk) expect_part(chunk, offset, 4096);
  }
  u64 disk_reads() { return node(1).shards.reads + node(2).shards.reads + node(3).shards.reads; }
};

TEST(PieceRead, TheFirstReadOfACompressedChunkIsOneRequestForOnePiece) {
  for (const codec::ChunkCodecOptions how :
       {codec::ChunkCodecOptions{}, {{}, false}, {{codec::Compressor::zstd, 1}}}) {
    CompressedRig rig(30, how);
    const u64 piece =
        how.compression.by == codec::Compressor::lz4 ? codec::kLz4PieceLength : codec::kPieceLength;
    const u64 stored = rig.stored.chunks[0].ref.hint.length;
    rig.expect_part_of_each(70'000);
    EXPECT_EQ(rig.io->stats().chunks_read, 1u) << "that which spans two strips";
    EXPECT_EQ(rig.client.calls, 29u + 2);
    EXPECT_EQ(rig.disk_reads(), 2 * 30u);
    EXPECT_LT(rig.client.received, 29 * (stored * piece / kChunk + 1_KiB) + stored + 1_KiB);
    rig.expect_part_of_each(1'000);
    EXPECT_LE(rig.client.calls, 2 * 31u);
    EXPECT_LE(rig.disk_reads(), 3 * 30u + 1);
    rig.expect_parts(30'011);
    EXPECT_EQ(rig.io->stats().chunks_read, 1u);
    rig.world.run_for(10s);
    EXPECT_EQ(rig.status().reclaimable_bytes, 0u);
  }
}

TEST(PieceRead, ALargeCompressedChunkIsReadInPiecesAlsoWhereItSpansStrips) {
  CompressedRig rig(0);
  const std::vector<Buffer> small = tables(30);
  for (auto next = small.begin(); next != small.end(); next += 6)
    rig.plain.push_back(Buffer::join(std::vector(next, next + 6)));
  rig.stored = rig.store(rig.plain);
  rig.restart_client();
  rig.expect_part_of_each(70'000);
  EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  EXPECT_GT(rig.client.calls, 5u) << "one spans two strips";
  EXPECT_LT(rig.client.received, 5 * 32_KiB);
}

TEST(PieceRead, ALargeChunkIsReadInPiecesAfterRecompression) {
  CompressedRig rig(0, {}, 60s);
  const std::vector<Buffer> small = tables(30);
  for (auto next = small.begin(); next != small.end(); next += 6)
    rig.plain.push_back(Buffer::join(std::vector(next, next + 6)));
  rig.stored = rig.store(rig.plain);
  rig.world.run_for(200s);
  ASSERT_GT(rig.status().saved_bytes, 100_KiB);
  rig.restart_client();
  rig.expect_part_of_each(70'000);
  EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  EXPECT_LT(rig.client.received, 5 * 48_KiB);
}

TEST(PieceRead, ACompressedChunkWithoutAProofIsOneRequestToo) {
  CompressedRig rig(20, {.in_pieces = false});
  rig.refer({{rig.stored.chunks.back()}}, -1);  // so that the segment seems to have room for proofs
  rig.stored.chunks.pop_back();
  rig.plain.pop_back();
  rig.world.run_for(8s);
  rig.restart_client();
  rig.expect_part_of_each(70'000);
  EXPECT_EQ(rig.io->stats().chunks_read, 19u);
  EXPECT_LE(rig.client.calls, 20u);
}

TEST(PieceRead, PieceProofsMoveWithTheirChunks) {
  CompressedRig rig(40);
  const SegmentId first = rig.stored.chunks[0].ref.hint.segment;
  rig.refer({{rig.stored.chunks.begin() + 15, rig.stored.chunks.end()}}, -1);
  rig.stored.chunks.resize(15);
  rig.plain.resize(15);
  rig.world.run_for(40s);
  ASSERT_EQ(rig.shards.segment(first).state, SegmentState::dead);
  rig.restart_client();
  rig.expect_part_of_each(70'000);
  EXPECT_LE(rig.io->stats().chunks_read, 1u);
}

TEST(PieceRead, CompressedPartsSurviveDamageAndOutages) {
  for (const int fault : {0, 1, 2, 3}) {
    CompressedRig rig(10);
    const SegmentRecord record = rig.segment_of(rig.stored);
    const u32 length = rig.stored.chunks[0].ref.hint.length;
    if (fault == 3)
      rig.node(record.nodes[0].value).down = true;
    else
      rig.bytes_of(record, 0)[std::array{100u, length + 40, length + 100}[fault]] ^= 1;
    rig.expect_part_of_each(0);
  }
}

TEST(PieceRead, RecompressionWaitsWhilePartsAreRead) {
  CompressedRig rig(20, {}, 60s);
  for (u32 round = 0; round < 15; ++round) {
    rig.expect_part_of_each(round * 7'000);
    rig.world.run_for(20s);
  }
  EXPECT_EQ(rig.status().saved_bytes, 0u);
  rig.world.run_for(200s);
  EXPECT_GT(rig.status().saved_bytes, 0u);
  rig.restart_client();
  rig.expect_part_of_each(70'000);
  EXPECT_LE(rig.client.calls, 21u);
}

TEST(PieceRead, ADeltaAndItsBaseComeInOneRoundTrip) {
  CompressedRig rig(0, {}, 3s);
  const std::vector<Buffer> bases = noises(8, kChunk, 1);
  rig.store(bases);
  rig.world.run_for(20s);
  rig.stored = rig.store(rig.plain = edited(bases, 50));
  rig.world.run_for(60s);
  ASSERT_EQ(rig.shards.segment(rig.stored.chunks[0].ref.hint.segment).state, SegmentState::dead);
  rig.restart_client(16_MiB);
  const auto time_of = [&rig](auto read) {
    const runtime::Instant began = rig.env.now();
    read();
    return rig.env.now() - began;
  };
  ASSERT_TRUE(rig.shards.chunk(rig.stored.chunks[0].ref.hash)->base);
  const runtime::Duration of_delta = time_of([&rig] { rig.expect_part(0, 70'000, 4096); });
  EXPECT_EQ(rig.client.calls, 2u);
  rig.stored = rig.store(rig.plain = noises(8, kChunk, 900));
  rig.restart_client();
  EXPECT_LT(of_delta,
            time_of([&rig] { EXPECT_TRUE(rig.wait(rig.io->read(rig.stored.chunks[0].ref))); }) * 3 / 2);
}

TEST(PieceRead, TheSegmentsOf100GiBAreFetchedInBatchesAndStayCached) {
  constexpr u64 kSegments = 100_GiB / (3500_KiB), kPerReply = 19;  // a reply has the extents of 64 MiB
  FakeCluster rig(3);
  u64 questions = 0;
  rig.shards.handle(FindSegments::kKind, [&questions](MiniShard&, const Buffer& body) -> Result<Buffer> {
    ++questions;
    SegmentsReply reply;
    const FindSegments op = wire::decode<FindSegments>(body).value();
    for (const SegmentId id : op.segments) reply.records.push_back({.id = id, .state = SegmentState::sealed});
    return wire::encode(reply);
  });
  // A mount's default with 16 GiB of memory.
  const auto io =
      ChunkIo::create({rig.env, rig.client, rig.router, SessionId{7}, {}}, {.pieces_bytes = 128_MiB});
  for (int pass = 0; pass < 2; ++pass) {
    for (u64 first = 1; first <= kSegments; first += kPerReply) {
      std::vector<meta::ChunkRef> refs(kPerReply);
      for (u64 i = 0; i < kPerReply; ++i) refs[i].hint.segment = SegmentId{first + i};
      io->prefetch_places(std::move(refs));
      rig.world.run_for(1ms);
    }
    EXPECT_EQ(questions, (kSegments + kPerReply - 1) / kPerReply) << pass;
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
