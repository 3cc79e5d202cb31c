// Goal: a proof vouches only for the content that the chunk's hash names, whoever made it. Method: proofs
// that are right, damaged, of other chunks, and forged with the domain's key.
#include "codec/chunk_proof.h"

#include <gtest/gtest.h>

#include "base/hex.h"
#include "codec/chunk_pieces.h"
#include "codec/detail/chunk_layout.h"
#include "codec/tests/bytes.h"

namespace claudefs::codec {
namespace {

struct Proved {
  DomainKey key;
  Buffer plain, stored, proof;
  ChunkHash hash;
  explicit Proved(Buffer content, const ChunkCodecOptions& how = {})
      : plain(std::move(content)), hash(hash_chunk(key, plain)) {
    stored = seal_chunk(how, key, hash, plain).value();
    proof = seal_proof(key, hash, stored, hash_blocks(key, plain));
  }
  Result<Buffer> read(PieceTable::Range part) const {
    const ChunkHeader header = provable_header(plain.size(), stored.size()).value();
    TRY_ASSIGN(ChunkProof opened, open_proof(key, hash, header, proof));
    const PieceTable::Range range = PieceTable::raw_range(header, part);
    return PieceTable(header, std::move(opened))
        .open(key, hash, part, stored.slice(range.offset, range.length));
  }
};

TEST(ChunkProof, OpensAnyPartWithoutTheRest) {
  test::Rng rng(1);
  for (const std::size_t length : {kProvedLeast, kProvedLeast + 1, std::size_t{131'000}, kMaxChunkLength}) {
    for (const bool encrypt : {false, true}) {
      const Proved chunk(test::random_bytes(rng, length), {{}, encrypt});
      EXPECT_EQ(chunk.proof.size(), proof_length(length));
      for (int i = 0; i < 50; ++i) {
        const auto offset = static_cast<std::uint32_t>(i == 0 ? length - 1 : rng() % length);
        const auto size = static_cast<std::uint32_t>(std::min(length - offset, 1 + rng() % 20'000));
        ASSERT_EQ(chunk.read({offset, size}).value(), chunk.plain.slice(offset, size));
      }
    }
  }
}

TEST(ChunkProof, ShortAndCompressedChunksHaveNone) {
  test::Rng rng(2);
  for (const Buffer& plain : {test::random_bytes(rng, kProvedLeast - 1), test::text_like(rng, 100'000)}) {
    const Proved chunk(plain);
    EXPECT_TRUE(chunk.proof.empty());
    EXPECT_FALSE(provable_header(plain.size(), chunk.stored.size()));
  }
}

struct Compressed {
  ChunkKeys keys;
  Buffer plain, stored, proof;
  ChunkHash hash;
  PieceProof parts;
  explicit Compressed(Buffer content, const ChunkCodecOptions& how = {})
      : plain(std::move(content)), hash(hash_chunk(keys.domain, plain)) {
    stored = seal_chunk(how, keys, hash, plain, &parts.pieces).value();
    parts.hashes = merge_blocks(keys.domain, hash_blocks(keys.domain, plain), parts.pieces.piece_length);
    proof = seal_piece_proof(keys, hash, stored, parts);
  }
  Result<Buffer> read(ByteRange part) const {
    const std::optional<PieceLayout> layout = find_piece_proof(stored.size(), proof);
    if (!layout) return fail(Errc::not_found);
    TRY_ASSIGN(PieceProof opened, open_piece_proof(keys, hash, *layout, proof));
    const ByteRange range = layout->stored_range(part).value();
    return PieceTable(*layout, std::move(opened))
        .open(keys, hash, part, stored.slice(range.offset, range.length));
  }
};

// Runs of noise, which span whole pieces, between runs of text and zeros.
Buffer uneven(test::Rng& rng, std::size_t length) {
  std::vector<Buffer> runs{test::text_like(rng, length / 5), test::random_bytes(rng, length / 2),
                           Buffer::zeros(length)};
  return Buffer::join(runs).slice(0, length);
}

TEST(PieceProof, OpensAnyPartFromItsPieces) {
  test::Rng rng(11);
  for (const std::size_t length : {kPieceLength + 1, 2 * kPieceLength, std::size_t{201'000}, kMaxChunkLength})
    for (const ChunkCodecOptions& how :
         {ChunkCodecOptions{{}, true}, {{}, false}, {{Compressor::zstd, 1}, true}}) {
      const Compressed chunk(uneven(rng, length), how);
      ASSERT_FALSE(chunk.proof.empty());
      EXPECT_LE(chunk.proof.size(), chunk.stored.size() / kStoredPerProofByte);
      EXPECT_EQ(find_proof(chunk.stored, Buffer::join({chunk.proof, chunk.stored})), chunk.proof.size());
      for (int i = 0; i < 30; ++i) {
        const auto offset = static_cast<std::uint32_t>(i == 0 ? length - 1 : rng() % length);
        const auto size = static_cast<std::uint32_t>(std::min(length - offset, 1 + rng() % 40'000));
        ASSERT_EQ(chunk.read({offset, size}).value(), chunk.plain.slice(offset, size));
      }
    }
}

TEST(PieceProof, AChunkThatIsShortWhenStoredHasNone) {
  EXPECT_TRUE(Compressed(Buffer::zeros(200'000)).proof.empty());
}

TEST(PieceProof, DamageAndForgeryGiveErrors) {
  test::Rng rng(12);
  Compressed chunk(uneven(rng, 100'000));
  for (std::size_t at = 0; at < chunk.proof.size(); ++at) {
    chunk.proof.data()[at] ^= std::byte{4};
    EXPECT_FALSE(chunk.read({0, 100})) << at;
    chunk.proof.data()[at] ^= std::byte{4};
  }
  EXPECT_FALSE(find_piece_proof(chunk.stored.size() + 1, chunk.proof));
  EXPECT_FALSE(find_piece_proof(chunk.stored.size(), chunk.proof).value().stored_range({99'999, 2}));
  for (int round = 0; round < 300; ++round) {  // any writer of the domain has the key
    PieceProof forged = chunk.parts;
    detail::Lz4Piece& piece = forged.pieces.lz4[0];
    *std::array{&piece.literals_at, &piece.literals, &piece.last_token, &piece.last_literals,
                forged.pieces.ends.data()}[round % 5] = static_cast<std::uint32_t>(rng() % 70'000);
    chunk.proof = seal_piece_proof(chunk.keys, chunk.hash, chunk.stored, forged);
    const Result<Buffer> got = chunk.read({0, 100});
    EXPECT_TRUE(!got || *got == chunk.plain.slice(0, 100));
  }
  Compressed other(uneven(rng, 100'000));
  other.stored = seal_chunk({}, other.keys, other.hash = chunk.hash, other.plain).value();
  other.proof = seal_piece_proof(other.keys, other.hash, other.stored, other.parts);
  EXPECT_FALSE(other.read({0, 100}));
}

TEST(PieceProof, SurvivesANewKey) {
  test::Rng rng(13);
  Compressed chunk(uneven(rng, 100'000));
  const ChunkKeys to(chunk.keys.domain, 1, SecretKey());
  const Buffer both =
      reencrypt_chunk(chunk.keys, to, chunk.hash, Buffer::join({chunk.stored, chunk.proof})).value();
  chunk.keys = to;
  chunk.proof = both.slice(chunk.stored.size());
  chunk.stored = both.slice(0, chunk.stored.size());
  EXPECT_EQ(key_epoch_of(chunk.proof), 1);
  EXPECT_EQ(chunk.read({70'000, 4096}).value(), chunk.plain.slice(70'000, 4096));
}

// Later compressors may pack differently, so the pieces are made up.
TEST(PieceProof, HasTheDocumentedFormat) {
  const ChunkKeys keys;
  const Buffer plain = Buffer::zeros(70'000);
  const ChunkHash hash = hash_chunk(keys.domain, plain);
  const ChunkHeader header{.encoding = ChunkEncoding::lz4, .plain_length = 70'000, .body_length = 30'000};
  Buffer stored = Buffer::zeros(detail::stored_size(header));
  detail::put_header(header, 0, stored.mutable_span());
  const PieceProof proof{
      PieceIndex::of_lz4(kLz4PieceLength,
                         {{10'000, 1, 2, 3, 4, 5}, {20'000, 6, 7, 8, 9, 10}, {30'000, 11, 12, 13, 14, 15}}),
      merge_blocks(keys.domain, hash_blocks(keys.domain, plain), kLz4PieceLength)};
  const Buffer golden = test::golden("chunk_piece_proof_v1.hex");
  EXPECT_EQ(seal_piece_proof(keys, hash, stored, proof), golden);
  const PieceLayout layout = find_piece_proof(stored.size(), golden).value();
  EXPECT_EQ(open_piece_proof(keys, hash, layout, golden).value().pieces.lz4, proof.pieces.lz4);
}

TEST(ChunkProof, AWriterCannotProveOtherContent) {
  test::Rng rng(3);
  Proved chunk(test::random_bytes(rng, 100'000));
  const Buffer other = test::random_bytes(rng, 100'000);
  chunk.stored = seal_chunk({}, chunk.key, chunk.hash, other).value();
  EXPECT_FALSE(chunk.read({0, 100})) << "with the true proof";
  chunk.proof = seal_proof(chunk.key, chunk.hash, chunk.stored, hash_blocks(chunk.key, other));
  EXPECT_FALSE(chunk.read({0, 100})) << "with a proof of the other content";
}

TEST(ChunkProof, DamageIsFoundAlsoUnderARightChecksum) {
  test::Rng rng(4);
  Proved chunk(test::random_bytes(rng, 100'000));
  const Buffer good = chunk.proof;
  for (std::size_t at = 0; at < good.size(); ++at) {
    chunk.proof = good.slice(0, at);
    EXPECT_FALSE(chunk.read({0, 100})) << at;
    chunk.proof = Buffer::copy_of(good.span());
    chunk.proof.data()[at] ^= std::byte{1} << (at % 8);
    if (at >= detail::kHeader) detail::put_checksum(chunk.proof.mutable_span());
    EXPECT_FALSE(chunk.read({0, 100})) << at;
  }
}

TEST(ChunkProof, NodesFindItWithoutAKey) {
  test::Rng rng(5);
  const Proved chunk(test::random_bytes(rng, 100'000)), next(test::random_bytes(rng, 100'000));
  EXPECT_EQ(find_proof(chunk.stored, Buffer::join({chunk.proof, next.stored})), chunk.proof.size());
  for (const Buffer& behind : {next.stored, next.proof, chunk.proof.slice(0, 100), Buffer()})
    EXPECT_EQ(find_proof(chunk.stored, behind), 0u);
}

TEST(ChunkProof, HasTheDocumentedFormat) {
  const Proved chunk(Buffer::zeros(40'000), {{Compressor::none}, true});
  EXPECT_EQ(hex_text(chunk.proof.span()), hex_text(test::golden("chunk_proof_v1.hex").span()));
  EXPECT_EQ(stored_length(chunk.proof).value(), chunk.proof.size()) << "a walk over a segment steps over it";
}

}  // namespace
}  // namespace claudefs::codec
