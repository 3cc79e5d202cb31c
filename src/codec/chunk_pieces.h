// Opens parts of a stored chunk without the rest. That takes a table of the chunk, which comes from its proof
// or from one read of all of it. Each part is checked against the chunk's hash.
//
// Pure and thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/buffer.h"
#include "base/result.h"
#include "codec/piece_proof.h"

namespace claudefs::codec {

class PieceTable {
 public:
  // `plain` must be what open_chunk has made of `stored`, with the same key and hash. Nothing if the chunk
  // can only be opened whole: it is a delta, or compressed in one, or short.
  static std::optional<PieceTable> create(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan stored,
                                          ByteSpan plain);
  // For a chunk that is stored raw. `proof` comes from open_proof().
  PieceTable(const ChunkHeader& header, ChunkProof proof);
  // For a compressed chunk. `proof` comes from open_piece_proof().
  PieceTable(const PieceLayout& layout, PieceProof proof);

  using Range = ByteRange;
  // The bytes of the stored chunk that open() needs for a part of the content. The part is not empty, and
  // lies within the content.
  Range stored_range(Range part) const;
  // The same for a chunk that is stored raw, so that the bytes can be fetched together with the proof.
  static Range raw_range(const ChunkHeader& header, Range part);
  // Returns a part of the content. `stored` has the bytes of stored_range(part). Errors: corrupt.
  Result<Buffer> open(const ChunkKeys& keys, const ChunkHash& hash, Range part, const Buffer& stored) const;

  bool is_encrypted() const { return header_.encrypted; }
  std::uint32_t plain_length() const { return header_.plain_length; }
  std::size_t memory() const {
    return sizeof *this + proof_.blocks.size() * sizeof(BlockHash) +
           pieces_.ends.size() * sizeof(std::uint32_t) + pieces_.lz4.size() * sizeof(detail::Lz4Piece);
  }

 private:
  void find_pieces(ByteSpan body);
  void decrypt(const SecretKey& key, std::size_t body_offset, ByteSpan stored, MutableByteSpan out) const;
  Result<> unpack(const SecretKey& key, Range part, ByteSpan stored, MutableByteSpan out) const;

  ChunkHeader header_;
  ChunkProof proof_;
  std::uint32_t hashed_length_ = kBlockLength;  // what each of its hashes covers
  PieceIndex pieces_;                           // only of compressed chunks
};

}  // namespace claudefs::codec
