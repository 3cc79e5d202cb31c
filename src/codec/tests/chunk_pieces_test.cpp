// Goal: a part of a chunk is exactly that part, or an error; and who knows nothing of pieces reads the same
// chunks. Method: parts of many contents in all stored forms; every damaged byte.
#include "codec/chunk_pieces.h"

#include <gtest/gtest.h>

#include <fmt/format.h>

#include "codec/chunk_frame.h"
#include "codec/detail/lz4_pieces.h"
#include "codec/detail/zstd_pieces.h"
#include "codec/tests/bytes.h"

namespace claudefs::codec {
namespace {

using test::between;
using test::Rng;
using Part = PieceTable::Range;

constexpr ChunkCodecOptions kForms[] = {
    {{Compressor::none}, false},   {{Compressor::none}, true},    {{}, false}, {{}, true},
    {{Compressor::zstd, 3}, true}, {{Compressor::zstd, 9}, false}};

struct Sealed {
  DomainKey key;
  Buffer plain;
  ChunkHash hash;
  Buffer stored;
  std::optional<PieceTable> table;
  Sealed(const ChunkCodecOptions& how, Buffer content) : plain(std::move(content)) {
    key.bytes[3] = std::byte{7};
    hash = hash_chunk(key, plain);
    stored = seal_chunk(how, key, hash, plain).value();
    table = PieceTable::create(key, hash, stored, plain);
  }
  Buffer stored_part(Part part) const {
    const Part range = table->stored_range(part);
    return stored.slice(range.offset, range.length);
  }
  Result<Buffer> open(Part part) const { return table->open(key, hash, part, stored_part(part)); }
  void expect_part(Part part) const {
    const Result<Buffer> got = open(part);
    ASSERT_TRUE(got) << got.error().to_string();
    ASSERT_EQ(*got, plain.slice(part.offset, part.length)) << part.offset << "+" << part.length;
  }
};

Errc error_in(const Result<Buffer>& result) { return result ? Errc::ok : result.error().code; }

TEST(ChunkPieces, PartsAreWhatTheWholeHasThere) {
  Rng rng(1);
  for (int round = 0; round < 30; ++round) {
    const std::size_t size = round == 0 ? kMaxChunkLength : between(rng, kPieceLength + 1, 300'000);
    const Buffer text = test::text_like(rng, size), noise = test::random_bytes(rng, size);
    for (const ChunkCodecOptions& how : kForms) {
      for (const Buffer& plain : {text, noise}) {
        const Sealed chunk(how, plain);
        ASSERT_TRUE(chunk.table);
        EXPECT_EQ(chunk.table->is_encrypted(), how.encrypt);
        const auto length = static_cast<std::uint32_t>(size);
        chunk.expect_part({0, 1});
        chunk.expect_part({length - 1, 1});
        chunk.expect_part({kPieceLength - 1, 2});
        chunk.expect_part({kPieceLength, 1});
        chunk.expect_part({0, length});
        for (int i = 0; i < 10; ++i) {
          const auto offset = static_cast<std::uint32_t>(between(rng, 0, size - 1));
          chunk.expect_part({offset, static_cast<std::uint32_t>(
                                         between(rng, 1, std::min<std::size_t>(size - offset, 9'000)))});
        }
      }
    }
  }
}

// Pieces of one chunk may be compressible or not, and what repeats may reach across their borders.
TEST(ChunkPieces, MixedContent) {
  Rng rng(12);
  for (int round = 0; round < 200; ++round) {
    const std::size_t size = between(rng, kPieceLength + 1, 270'000);
    Buffer plain = test::random_bytes(rng, size);
    for (int i = 0; i < 4; ++i) {
      const std::size_t from = between(rng, 0, 4) * kPieceLength + between(rng, 0, 12);
      if (from < 12 || from >= size) continue;
      const std::size_t at = from - between(rng, 0, 12), length = between(rng, 0, size - at);
      if (i % 2 == 0)
        std::memset(plain.data() + at, i, length);
      else
        std::ranges::copy(test::text_like(rng, length).span(), plain.data() + at);
    }
    for (const Compression& how : {Compression{}, Compression{Compressor::zstd, 1}}) {
      const Sealed chunk({how, round % 2 == 0}, plain);
      EXPECT_EQ(open_chunk(chunk.key, chunk.hash, chunk.stored).value(), plain);
      ASSERT_TRUE(chunk.table);
      for (std::size_t border = kPieceLength; border < size; border += kPieceLength) {
        const auto before = static_cast<std::uint32_t>(border - 1);
        chunk.expect_part({before, 1});
        chunk.expect_part({before, 2});
      }
      chunk.expect_part({0, static_cast<std::uint32_t>(size)});
    }
  }
}

TEST(ChunkPieces, ASmallPartNeedsFewStoredBytes) {
  Rng rng(2);
  for (const ChunkCodecOptions& how : kForms) {
    const Sealed noise(how, test::random_bytes(rng, 200'000)), text(how, test::text_like(rng, 200'000));
    EXPECT_LE(noise.table->stored_range({100'000, 4096}).length, 8u << 10);
    EXPECT_LE(text.table->stored_range({100'000, 4096}).length, kPieceLength);
  }
}

TEST(ChunkPieces, ShortChunksAndOldFormsOpenOnlyWhole) {
  Rng rng(3);
  const auto has_table = [](const ChunkCodecOptions& how, Buffer plain) {
    return Sealed(how, std::move(plain)).table.has_value();
  };
  for (const ChunkCodecOptions& how : kForms) {
    EXPECT_FALSE(has_table(how, test::random_bytes(rng, 1)));
    EXPECT_FALSE(has_table(how, test::random_bytes(rng, 4096)));
    if (how.compression.by == Compressor::none) continue;
    EXPECT_FALSE(has_table(how, test::text_like(rng, 50'000)));
    // As releases without pieces wrote it, and as servers reduce it.
    EXPECT_FALSE(has_table({how.compression, how.encrypt, false}, test::text_like(rng, 200'000)));
  }
  const Sealed base({}, test::random_bytes(rng, 100'000));
  Buffer edited = Buffer::copy_of(base.plain.span());
  edited.data()[50'000] ^= std::byte{1};
  const ChunkHash hash = hash_chunk(base.key, edited);
  const Buffer delta = seal_delta(base.key, hash, edited, {base.hash, base.plain.span()}).value();
  EXPECT_FALSE(PieceTable::create(base.key, hash, delta, edited));
  EXPECT_FALSE(PieceTable::create(base.key, hash, {}, edited));
  EXPECT_FALSE(PieceTable::create(base.key, hash, test::random_bytes(rng, 100), edited));
}

// Also kills codec_piece_unchecked.
TEST(ChunkPieces, EveryDamagedByteIsFound) {
  Rng rng(4);
  const Buffer text = test::text_like(rng, kPieceLength + 4'000),
               noise = test::random_bytes(rng, text.size());
  for (const ChunkCodecOptions& how : kForms) {
    for (const Buffer& plain : {text, noise}) {
      const Sealed chunk(how, plain);
      const Part part{kPieceLength, 4'000};  // the last piece
      const Buffer good = chunk.stored_part(part);
      Buffer stored = Buffer::copy_of(good.span());
      for (std::size_t at = 0; at < stored.size(); ++at) {
        stored.data()[at] ^= std::byte{1} << (at % 8);
        // Compressed bytes can change and still mean the same content.
        const Result<Buffer> got = chunk.table->open(chunk.key, chunk.hash, part, stored);
        const bool is_harmless = got && stored.size() < part.length && *got == plain.slice(part.offset);
        ASSERT_TRUE(is_harmless || error_in(got) == Errc::corrupt) << at;
        stored.data()[at] ^= std::byte{1} << (at % 8);
      }
      EXPECT_TRUE(chunk.table->open(chunk.key, chunk.hash, part, stored));
      for (const std::size_t size : {std::size_t{0}, std::size_t{1}, good.size() - 1})
        EXPECT_EQ(error_in(chunk.table->open(chunk.key, chunk.hash, part, good.slice(0, size))),
                  Errc::corrupt);
      const Buffer elsewhere = chunk.stored.slice(chunk.table->stored_range(part).offset - 16, good.size());
      EXPECT_EQ(error_in(chunk.table->open(chunk.key, chunk.hash, part, elsewhere)), Errc::corrupt);
    }
  }
}

TEST(ChunkPieces, EachOfSeveralPiecesIsCheckedAtItsPlace) {
  Rng rng(8);
  const Sealed chunk({}, test::random_bytes(rng, 90'000));
  const Part part{5'000, 20'000};
  const Buffer good = chunk.stored_part(part);
  for (std::size_t at = 0; at < good.size(); at += 4096) {
    Buffer damaged = Buffer::copy_of(good.span());
    damaged.data()[at] ^= std::byte{1};
    EXPECT_EQ(error_in(chunk.table->open(chunk.key, chunk.hash, part, damaged)), Errc::corrupt) << at;
  }
  const Buffer swapped = Buffer::join(
      {good.slice(kBlockLength, kBlockLength), good.slice(0, kBlockLength), good.slice(2 * kBlockLength)});
  EXPECT_EQ(error_in(chunk.table->open(chunk.key, chunk.hash, part, swapped)), Errc::corrupt);
}

// Releases that know no pieces unpack the whole body at once.
TEST(ChunkPieces, OlderReadersSeeNoDifference) {
  Rng rng(5);
  for (const Compression& how : {Compression{}, Compression{Compressor::zstd, 5}}) {
    const bool lz4 = how.by == Compressor::lz4;
    const Buffer plain = test::text_like(rng, 250'001);
    const Sealed chunk({how, false}, plain);
    const ChunkHeader header = check_chunk(chunk.stored).value();
    EXPECT_EQ(header.encoding, lz4 ? ChunkEncoding::lz4 : ChunkEncoding::zstd);
    EXPECT_EQ(static_cast<int>(chunk.stored.data()[5]), lz4 ? 1 : 2) << "the least version that can read it";
    EXPECT_LT(header.body_length, header.plain_length);
    EXPECT_EQ(chunk.stored.size(), 20u + header.body_length);
    Buffer back = Buffer::allocate(plain.size());
    const auto decompress = lz4 ? decompress_lz4 : decompress_zstd;
    ASSERT_TRUE(decompress(chunk.stored.span().subspan(20), back.mutable_span()));
    EXPECT_EQ(back, plain);
  }
}

TEST(ChunkPieces, FramesOfOtherLengthsAreFoundToo) {
  Rng rng(6);
  const Buffer plain = test::text_like(rng, 50'000);
  const auto packed = [&plain](std::initializer_list<std::size_t> lengths) {
    std::string out;
    std::size_t at = 0;
    for (const std::size_t length : lengths) {
      Buffer frame = Buffer::allocate(length);
      const Compression how{Compressor::zstd, 1};
      const std::size_t size = compress(how, plain.span().subspan(at, length), frame.mutable_span());
      out += frame.text().substr(0, size);
      at += length;
    }
    return Buffer::adopt(std::move(out));
  };
  const auto find = detail::find_zstd_pieces;
  EXPECT_EQ(find(packed({20'000, 20'000, 10'000}), 50'000).ends.size(), 3u);
  EXPECT_EQ(find(packed({20'000, 20'000, 10'000}), 50'000).length, 20'000u);
  EXPECT_EQ(find(packed({25'000, 25'000}), 50'000).ends.size(), 2u);
  EXPECT_TRUE(find(packed({20'000, 10'000, 20'000}), 50'000).ends.empty());
  EXPECT_TRUE(find(packed({20'000, 30'000}), 50'000).ends.empty());
  EXPECT_TRUE(find(packed({20'000, 20'000}), 50'000).ends.empty());
  EXPECT_TRUE(find(packed({20'000, 20'000, 10'000}), 40'000).ends.empty());
  EXPECT_TRUE(find(packed({50'000}), 50'000).ends.empty());
  EXPECT_TRUE(find({}, 50'000).ends.empty());
}

TEST(ChunkPieces, NoBlockIsTooStrangeToLookAt) {
  Rng rng(7);
  const Buffer plain = test::text_like(rng, 3 * 1000 + 7);
  Buffer block = Buffer::allocate(4000);
  std::vector<detail::Lz4Piece> packed;
  const std::size_t size = detail::pack_lz4_pieces(1000, plain, block.mutable_span(), &packed);
  EXPECT_EQ(detail::find_lz4_pieces(1000, block.span().first(size), plain.size()), packed);
  ASSERT_EQ(detail::find_lz4_pieces(1000, block.span().first(size), plain.size()).size(), 4u);
  for (int round = 0; round < 20'000; ++round) {
    Buffer strange =
        round % 2 == 0 ? Buffer::copy_of(block.span().first(size)) : test::random_bytes(rng, 100);
    strange.data()[between(rng, 0, strange.size() - 1)] = static_cast<std::byte>(rng());
    const std::vector<detail::Lz4Piece> pieces = detail::find_lz4_pieces(1000, strange, plain.size());
    std::size_t begin = 0;
    for (std::size_t i = 0; i < pieces.size(); ++i) {
      ASSERT_LE(begin, pieces[i].end);
      ASSERT_LE(pieces[i].end, strange.size());
      Buffer out = Buffer::allocate(std::min<std::size_t>(1000, plain.size() - i * 1000));
      (void)detail::unpack_lz4_piece(pieces[i], strange.span().subspan(begin, pieces[i].end - begin),
                                     out.mutable_span());
      begin = pieces[i].end;
    }
  }
}

// Later compressors may pack differently, so these files are only read.
TEST(ChunkPieces, ReadsTheDocumentedFormat) {
  std::string plain;
  for (int i = 0; plain.size() < 80'000; ++i) plain += fmt::format("line {} of the chunk\n", i / 1000);
  DomainKey key;
  for (std::size_t i = 0; i < key.bytes.size(); ++i) key.bytes[i] = static_cast<std::byte>(i);
  const ChunkHash hash = hash_chunk(key, as_bytes(plain));
  for (const char* name : {"chunk_v1_lz4_pieces.hex", "chunk_v2_zstd_pieces.hex"}) {
    const Buffer stored = test::golden(name);
    ASSERT_TRUE(check_chunk(stored)) << name;
    EXPECT_EQ(open_chunk(key, hash, stored).value().text(), plain);
    const std::optional<PieceTable> table = PieceTable::create(key, hash, stored, as_bytes(plain));
    ASSERT_TRUE(table);
    const Part part{70'000, 5'000};
    const Part range = table->stored_range(part);
    EXPECT_LT(range.length, stored.size());
    EXPECT_EQ(table->open(key, hash, part, stored.slice(range.offset, range.length)).value().text(),
              plain.substr(part.offset, part.length));
  }
}

}  // namespace
}  // namespace claudefs::codec
