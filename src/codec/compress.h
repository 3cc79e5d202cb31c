// Compression of chunks: LZ4 blocks, after a cheap check whether that pays, or zstd frames. Pure and
// thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/result.h"

namespace claudefs::codec {

// Guesses from a few samples. Returns false for content that LZ4 shrinks by less than a sixteenth. The guess
// may be wrong if repeats are further apart than the length of a sample.
bool looks_compressible(ByteSpan plain);

// Stored on disk (in the policies of volumes): values never change their meaning.
enum class Compressor : std::uint8_t { lz4 = 0, none = 1, zstd = 2 };
inline constexpr int kZstdLevelMost = 19;
struct Compression {
  Compressor by = Compressor::lz4;
  std::uint8_t level = 0;  // for zstd: 1 to kZstdLevelMost
  bool operator==(const Compression&) const = default;
  static auto fields(auto& self) { return field_list(self.by, self.level); }
};

// Compresses into `out` and returns the length, or 0 if that saves less than a sixteenth or no byte at all
// (`out` is then undefined). `out` needs compressed_room(plain.size()) bytes.
std::size_t compress(const Compression& how, ByteSpan plain, MutableByteSpan out);
std::size_t compressed_room(std::size_t plain_size);

// Longer content is compressed in pieces, which can be unpacked alone. No piece is longer.
inline constexpr std::size_t kPieceLength = 64 << 10;
// Shorter pieces are read faster, and need up to a tenth more space until they are recompressed.
inline constexpr std::size_t kLz4PieceLength = 32 << 10;
struct PieceIndex;
// Like compress(). The decompressors below see no difference. `index` is valid unless the result is 0.
std::size_t compress_in_pieces(const Compression& how, ByteSpan plain, MutableByteSpan out,
                               PieceIndex* index = nullptr);

// Errors: corrupt if `packed` does not give exactly out.size() bytes; `out` is then undefined.
Result<> decompress_lz4(ByteSpan packed, MutableByteSpan out);
Result<> decompress_zstd(ByteSpan packed, MutableByteSpan out);

}  // namespace claudefs::codec
