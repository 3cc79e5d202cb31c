// The proof of a compressed chunk: where its pieces lie, and their hashes
// (docs/formats/chunk.md#piece-proof). A node reads the places without a key, so it can send a piece in the
// same reply. Pure and thread-safe.
#pragma once

#include <optional>

#include "codec/chunk_proof.h"
#include "codec/piece_index.h"

namespace claudefs::codec {

// A chunk gets no proof that takes more than one byte for so many of its stored form.
inline constexpr std::size_t kStoredPerProofByte = 128;

// `encoding` is lz4 or zstd. The proof for lz4 is the longer one.
std::size_t piece_proof_length(ChunkEncoding encoding, std::size_t plain_length);

struct PieceProof {
  PieceIndex pieces;
  std::vector<BlockHash> hashes;  // of the pieces: see merge_blocks()
};
// `stored` and the pieces come from seal_chunk(). Empty if such a chunk has no piece proof.
Buffer seal_piece_proof(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan stored,
                        const PieceProof& proof);

// What a proof says without a key.
struct PieceLayout {
  ChunkHeader chunk;
  AeadNonce nonce{};  // of the chunk
  PieceIndex pieces;  // without `lz4`
  std::size_t proof_length() const { return piece_proof_length(chunk.encoding, chunk.plain_length); }
  // The bytes of the stored chunk with the pieces of this part. Nothing if the content has no such part.
  std::optional<ByteRange> stored_range(ByteRange part) const;
};
// Nothing unless `behind` begins with the piece proof of a chunk of this length.
std::optional<PieceLayout> find_piece_proof(std::size_t stored_length, ByteSpan behind);

// Verifies that the hashes give `hash`. `layout` was found in `behind`. Errors: corrupt.
Result<PieceProof> open_piece_proof(const ChunkKeys& keys, const ChunkHash& hash, const PieceLayout& layout,
                                    ByteSpan behind);

}  // namespace claudefs::codec
