// The proof of a chunk holds the hashes of its blocks. It lies behind the stored chunk, so that a reader can
// check a part of the chunk without the rest (docs/formats/chunk.md#proof). Pure and thread-safe.
#pragma once

#include <optional>

#include "codec/aead.h"
#include "codec/block_hashes.h"
#include "codec/chunk_keys.h"

namespace claudefs::codec {

// A shorter chunk has no proof: one read of all of it costs no more than two small reads.
inline constexpr std::size_t kProvedLeast = 32 << 10;

constexpr std::size_t proof_length(std::size_t plain_length) {
  return kMaxChunkOverhead + blocks_in(plain_length) * sizeof(BlockHash);
}

// Long chunks that are stored raw have these proofs; for compressed ones see piece_proof.h. Returns the
// header of such a chunk, if these can be its lengths.
std::optional<ChunkHeader> provable_header(std::size_t plain_length, std::size_t stored_length);

// `stored` comes from seal_chunk(), and `blocks` are those of its content. Empty if such a chunk has no
// proof.
Buffer seal_proof(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan stored,
                  std::span<const BlockHash> blocks);

struct ChunkProof {
  AeadNonce nonce{};  // of the chunk
  std::vector<BlockHash> blocks;
};
// Verifies that the blocks give `hash`. `chunk` comes from provable_header(). Errors: corrupt, wrong_version.
Result<ChunkProof> open_proof(const ChunkKeys& keys, const ChunkHash& hash, const ChunkHeader& chunk,
                              ByteSpan proof);

// For a proof of either kind. `stored` is its chunk under the new key. Empty if the proof is wrong.
Buffer reencrypt_proof(const ChunkKeys& from, const ChunkKeys& to, const ChunkHash& hash, ByteSpan stored,
                       ByteSpan proof);

// For nodes that move chunks, so it needs no key. Returns the length of the proof of either kind that
// `behind` begins with, or 0. `stored` must have passed check_chunk().
std::size_t find_proof(ByteSpan stored, ByteSpan behind);

}  // namespace claudefs::codec
