// Content as one LZ4 block in which nothing refers from one piece to another. Any LZ4 decoder reads it. Pure
// and thread-safe.
//
// A block is a row of sequences: a token, some literals, and a match, which repeats earlier content. The last
// one has only literals. So a border between two pieces lies within the literals of a sequence. To unpack a
// piece alone, its first and last sequence get tokens of their own.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/buffer.h"
#include "base/result.h"

namespace claudefs::codec::detail {

struct Lz4Piece {
  std::uint32_t end = 0;  // in the block; the next piece begins there
  // Of the first sequence; places are counted from where the piece begins.
  std::uint32_t literals_at = 0;
  std::uint32_t literals = 0;
  std::uint8_t match = 0;  // the bits of the token that are about the match
  // Of the last sequence; its literals end with the piece.
  std::uint32_t last_token = 0;
  std::uint32_t last_literals = 0;
  bool operator==(const Lz4Piece&) const = default;
};

// Returns the length, or 0 if the block does not fit into `out`. Else `pieces` gets what find_lz4_pieces()
// would return.
std::size_t pack_lz4_pieces(std::size_t piece_length, ByteSpan plain, MutableByteSpan out,
                            std::vector<Lz4Piece>* pieces = nullptr);

// Returns nothing if something in the block refers from one piece to another, or if it does not give
// `plain_length` bytes.
std::vector<Lz4Piece> find_lz4_pieces(std::size_t piece_length, ByteSpan packed, std::size_t plain_length);

// `packed` has the piece's bytes. Errors: corrupt.
Result<> unpack_lz4_piece(const Lz4Piece& piece, ByteSpan packed, MutableByteSpan out);

}  // namespace claudefs::codec::detail
