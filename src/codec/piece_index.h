// Where the pieces of compressed content lie (docs/formats/chunk.md#pieces).
#pragma once

#include <cstdint>
#include <vector>

#include "codec/compress.h"
#include "codec/detail/lz4_pieces.h"

namespace claudefs::codec {

inline constexpr std::size_t kMaxPackedPiece = kPieceLength + 1024;  // more than a compressed piece ever has

struct ByteRange {
  std::uint32_t offset = 0;
  std::uint32_t length = 0;
  bool operator==(const ByteRange&) const = default;
};

struct PieceIndex {
  std::uint32_t piece_length = 0;     // of the content of each piece but the last
  std::vector<std::uint32_t> ends;    // in the compressed bytes
  std::vector<detail::Lz4Piece> lz4;  // of an LZ4 block, what the pieces' bytes do not say

  static PieceIndex of_lz4(std::uint32_t piece_length, std::vector<detail::Lz4Piece> pieces) {
    PieceIndex out{piece_length, {}, std::move(pieces)};
    for (const detail::Lz4Piece& piece : out.lz4) out.ends.push_back(piece.end);
    return out;
  }
  // `part` is of the content, and not empty.
  std::size_t first_of(ByteRange part) const { return part.offset / piece_length; }
  std::size_t last_of(ByteRange part) const { return (part.offset + part.length - 1) / piece_length; }
  std::uint32_t begin_of(std::size_t piece) const { return piece == 0 ? 0 : ends[piece - 1]; }
  ByteRange packed_range(ByteRange part) const {
    const std::uint32_t begin = begin_of(first_of(part));
    return {begin, ends[last_of(part)] - begin};
  }
};

}  // namespace claudefs::codec
