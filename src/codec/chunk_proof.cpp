#include "codec/chunk_proof.h"

#include <algorithm>

#include "base/mutant.h"
#include "codec/chunk_name.h"
#include "codec/detail/proof_frame.h"
#include "codec/piece_proof.h"

namespace claudefs::codec {
namespace {

// The hashes are encrypted, because they would show which chunks have equal blocks.
SecretKey key_of_proof(const ChunkKeys& keys, const ChunkHash& hash) {
  return detail::key_of_chunk(keys.cipher, hash, "claudefs chunk proof v1");
}

bool is_provable(const ChunkHeader& chunk) {
  return chunk.encoding == ChunkEncoding::raw && chunk.plain_length >= kProvedLeast;
}

ChunkHeader raw_header(std::size_t length, bool encrypted) {
  const auto both = static_cast<std::uint32_t>(length);
  return {.encrypted = encrypted, .plain_length = both, .body_length = both};
}

ChunkHeader header_of_proof(const ChunkHeader& chunk) {
  return detail::proof_header(proof_length(chunk.plain_length));
}

}  // namespace

std::optional<ChunkHeader> provable_header(std::size_t plain_length, std::size_t stored_length) {
  if (plain_length > kMaxChunkLength) return std::nullopt;
  const ChunkHeader header = raw_header(plain_length, stored_length == plain_length + kMaxChunkOverhead);
  if (!is_provable(header) || detail::stored_size(header) != stored_length) return std::nullopt;
  return header;
}

Buffer seal_proof(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan stored,
                  std::span<const BlockHash> blocks) {
  const ChunkHeader chunk = detail::read_header(stored);
  if (!is_provable(chunk)) return {};
  // Any nonce is safe: the key comes from the chunk's hash, and only one list of blocks gives that hash.
  return detail::seal_proof_frame(key_of_proof(keys, hash), stored, {}, std::as_bytes(blocks));
}

Result<ChunkProof> open_proof(const ChunkKeys& keys, const ChunkHash& hash, const ChunkHeader& chunk,
                              ByteSpan proof) {
  TRY_ASSIGN(const ChunkHeader header, check_chunk(proof));
  if (header != header_of_proof(chunk)) return detail::damaged(hash, "no proof lies behind it");
  ChunkProof out{detail::nonce_in(header, proof), std::vector<BlockHash>(blocks_in(chunk.plain_length))};
  if (!detail::open_proof_frame(key_of_proof(keys, hash), proof,
                                std::as_writable_bytes(std::span(out.blocks))))
    return detail::damaged(hash, "its proof does not decrypt");
  // The tag is not enough: each writer of the domain has the key.
  if (!is_name_of(hash, hash_of_blocks(keys.domain, out.blocks)) && !CFS_MUTANT(codec_proof_believed))
    return detail::damaged(hash, "its proof is that of other content");
  return out;
}

Buffer reencrypt_proof(const ChunkKeys& from, const ChunkKeys& to, const ChunkHash& hash, ByteSpan stored,
                       ByteSpan proof) {
  if (const std::optional<PieceLayout> layout = find_piece_proof(stored.size(), proof)) {
    const Result<PieceProof> opened = open_piece_proof(from, hash, *layout, proof);
    return opened ? seal_piece_proof(to, hash, stored, *opened) : Buffer();
  }
  const Result<ChunkProof> opened = open_proof(from, hash, detail::read_header(stored), proof);
  return opened ? seal_proof(to, hash, stored, opened->blocks) : Buffer();
}

std::size_t find_proof(ByteSpan stored, ByteSpan behind) {
  const ChunkHeader chunk = detail::read_header(stored);
  if (const std::optional<PieceLayout> layout = find_piece_proof(stored.size(), behind))
    return layout->chunk == chunk && layout->nonce == detail::nonce_in(chunk, stored) ? layout->proof_length()
                                                                                      : 0;
  const std::size_t length = proof_length(chunk.plain_length);
  if (!is_provable(chunk) || behind.size() < length) return 0;
  const Result<ChunkHeader> header = check_chunk(behind.first(length));
  if (!header || *header != header_of_proof(chunk)) return 0;
  return detail::nonce_in(*header, behind) == detail::nonce_in(chunk, stored) ? length : 0;
}

}  // namespace claudefs::codec
