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
