// Opens parts of a stored chunk without the rest. Who has opened the whole chunk once makes a table of it.
// With that, a later read fetches, checks and decrypts only the pieces that it needs.
//
// Pure and thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/buffer.h"
#include "base/result.h"
#include "codec/aead.h"
#include "codec/chunk_frame.h"
#include "codec/chunk_hash.h"
#include "codec/detail/lz4_pieces.h"

namespace claudefs::codec {

// Proves that the stored bytes of a piece are those that were opened and verified with the whole chunk.
using PieceCheck = AeadTag;

class PieceTable {
 public:
  // `stored` must be a chunk that open_chunk has opened with the same key and hash: the table vouches for
  // these very bytes. Nothing if the chunk can only be opened whole: it is a delta, or compressed in one, or
  // short. `secret` is the key of the checks. It must be random, and never leave this process.
  static std::optional<PieceTable> create(const DomainKey& domain, const ChunkHash& hash, ByteSpan stored,
                                          const SecretKey& secret);

  struct Range {
    std::uint32_t offset = 0;
    std::uint32_t length = 0;
    bool operator==(const Range&) const = default;
  };
  // The bytes of the stored chunk that open() needs for a part of the content. The part is not empty, and
  // lies within the content.
  Range stored_range(Range part) const;
  // Returns a part of the content. `stored` has the bytes of stored_range(part). Errors: corrupt, if they are
  // not those that create() saw.
  Result<Buffer> open(const DomainKey& domain, const ChunkHash& hash, Range part, const Buffer& stored) const;

  bool is_encrypted() const { return encrypted_; }
  std::uint32_t plain_length() const { return plain_length_; }
  std::size_t memory() const {
    return sizeof *this + checks_.size() * sizeof(PieceCheck) + ends_.size() * sizeof(std::uint32_t) +
           lz4_.size() * sizeof(detail::Lz4Piece);
  }

 private:
  PieceTable() = default;
  void find_pieces(ByteSpan body);
  std::size_t first_piece(Range part) const { return part.offset / piece_length_; }
  std::size_t last_piece(Range part) const { return (part.offset + part.length - 1) / piece_length_; }
  std::size_t count() const;
  std::uint32_t begin_of(std::size_t piece) const;  // in the body; behind the last piece it is the body's end
  // Cuts stored bytes into the pieces in [first, end).
  std::vector<ByteSpan> cut(ByteSpan stored, std::size_t first, std::size_t end) const;
  void decrypt(const SecretKey& key, std::size_t body_offset, ByteSpan stored, MutableByteSpan out) const;
  Result<> unpack(std::size_t index, const SecretKey& key, ByteSpan stored, std::size_t skip,
                  MutableByteSpan out) const;

  ChunkEncoding encoding_ = ChunkEncoding::raw;
  bool encrypted_ = false;
  std::uint32_t plain_length_ = 0;
  std::uint32_t body_offset_ = 0;  // in the stored chunk
  std::uint32_t piece_length_ = 0;
  AeadNonce nonce_{};
  SecretKey secret_;
  std::vector<PieceCheck> checks_;
  std::vector<std::uint32_t> ends_;    // of compressed pieces, in the body
  std::vector<detail::Lz4Piece> lz4_;  // of an LZ4 block, what the pieces' bytes do not say
};

}  // namespace claudefs::codec
