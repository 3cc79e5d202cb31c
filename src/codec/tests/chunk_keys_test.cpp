// Goal: a chunk of a later key epoch keeps its name and length, and opens only with that epoch's key.
#include "codec/chunk_keys.h"

#include <gtest/gtest.h>

#include "base/hex.h"
#include "codec/chunk_pieces.h"

namespace claudefs::codec {
namespace chunk_keys_test {

const DomainKey kDomain{{{std::byte{1}}}};
const ChunkKeys kRotated(kDomain, 300, SecretKey{{std::byte{2}}});

TEST(ChunkKeys, ReencryptionGivesWhatAWriterWouldStore) {
  std::string text;
  for (int i = 0; i < 20'000; ++i) text += "line " + std::to_string(i % 500);
  const ByteSpan plain = as_bytes(text);
  const ChunkHash hash = hash_chunk(kDomain, plain);
  for (const Compressor by : {Compressor::none, Compressor::lz4, Compressor::zstd}) {
    const auto with_proof = [&](const ChunkKeys& keys) {
      const Buffer chunk = seal_chunk({{by, 1}}, keys, hash, plain).value();
      return Buffer::join({chunk, seal_proof(keys, hash, chunk, hash_blocks(kDomain, plain))});
    };
    const Buffer old = with_proof(kDomain), moved = reencrypt_chunk(kDomain, kRotated, hash, old).value();
    EXPECT_TRUE(moved.text() == with_proof(kRotated).text() && moved.size() == old.size());
    EXPECT_FALSE(reencrypt_chunk(kRotated, kRotated, hash, old));
    const Buffer chunk = moved.slice(0, stored_length(moved).value());
    EXPECT_EQ(key_epoch_of(chunk), 300);
    EXPECT_EQ(key_epoch_of(moved.slice(chunk.size())), by == Compressor::none ? 300 : 0);
    EXPECT_TRUE(open_chunk(kRotated, hash, chunk)->text() == text);
    EXPECT_FALSE(open_chunk(kDomain, hash, chunk));
    const PieceTable table = PieceTable::create(kRotated, hash, chunk, plain).value();
    const PieceTable::Range part{70'000, 20}, range = table.stored_range(part);
    EXPECT_EQ(table.open(kRotated, hash, part, chunk.slice(range.offset, range.length))->text(),
              text.substr(70'000, 20));
  }
  const DeltaBase base{hash_chunk(kDomain, plain.subspan(9)), plain.subspan(9)};
  const Buffer delta =
      reencrypt_chunk(kDomain, kRotated, hash, seal_delta(kDomain, hash, plain, base).value()).value();
  EXPECT_EQ(key_epoch_of(delta), 300);
  EXPECT_TRUE(open_chunk(kRotated, hash, delta, base.plain)->text() == text);
}

TEST(ChunkKeys, Version4StaysAsItIs) {
  const ByteSpan plain = as_bytes("a");
  EXPECT_EQ(
      hex_text(seal_chunk({}, kRotated, hash_chunk(kDomain, plain), plain)->span()),
      "4346434b04040001010000000100000028687d4f2c0185f28e4b42ab4ac281483fd159c211e941f6502cf1834609713155");
}

}  // namespace chunk_keys_test
}  // namespace claudefs::codec
