#include "codec/piece_proof.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"
#include "codec/chunk_name.h"
#include "codec/detail/proof_frame.h"

namespace claudefs::codec {
namespace {

constexpr std::size_t kLayoutHead = 6, kEndSize = 4, kLz4EntrySize = 9;

SecretKey key_of_piece_proof(const ChunkKeys& keys, const ChunkHash& hash) {
  return detail::key_of_chunk(keys.cipher, hash, "claudefs piece proof v1");
}
std::uint32_t piece_length_of(ChunkEncoding encoding) {
  return encoding == ChunkEncoding::lz4 ? kLz4PieceLength : kPieceLength;
}
std::size_t pieces_in(ChunkEncoding encoding, std::size_t plain_length) {
  return (plain_length + piece_length_of(encoding) - 1) / piece_length_of(encoding);
}
std::size_t secret_per_piece(ChunkEncoding encoding) {
  return sizeof(BlockHash) + (encoding == ChunkEncoding::lz4 ? kLz4EntrySize : 0);
}
bool may_have_pieces(const ChunkHeader& chunk) {
  return (chunk.encoding == ChunkEncoding::lz4 || chunk.encoding == ChunkEncoding::zstd) &&
         chunk.plain_length > kPieceLength && chunk.plain_length <= kMaxChunkLength;
}

void append_number(std::vector<std::byte>& out, std::size_t number, std::size_t bytes) {
  for (std::size_t i = 0; i < bytes; ++i) out.push_back(static_cast<std::byte>(number >> (8 * i)));
}
std::uint32_t take_number(ByteSpan& in, std::size_t bytes) {
  std::uint32_t number = 0;
  for (std::size_t i = 0; i < bytes; ++i) number |= static_cast<std::uint32_t>(in[i]) << (8 * i);
  in = in.subspan(bytes);
  return number;
}

}  // namespace

std::size_t piece_proof_length(ChunkEncoding encoding, std::size_t plain_length) {
  return kMaxChunkOverhead + kLayoutHead +
         pieces_in(encoding, plain_length) * (kEndSize + secret_per_piece(encoding));
}

Buffer seal_piece_proof(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan stored,
                        const PieceProof& proof) {
  const ChunkHeader chunk = detail::read_header(stored);
  if (!may_have_pieces(chunk) || proof.pieces.ends.size() != pieces_in(chunk.encoding, chunk.plain_length) ||
      piece_proof_length(chunk.encoding, chunk.plain_length) > stored.size() / kStoredPerProofByte)
    return {};
  CFS_CHECK(proof.hashes.size() == proof.pieces.ends.size());
  std::vector<std::byte> clear, secret;
  append_number(clear, chunk.plain_length, 4);
  append_number(clear, static_cast<std::size_t>(chunk.encoding), 1);
  append_number(clear, chunk.encrypted ? 1 : 0, 1);
  for (const std::uint32_t end : proof.pieces.ends) append_number(clear, end, kEndSize);
  for (const BlockHash& of_piece : proof.hashes)
    secret.insert(secret.end(), of_piece.begin(), of_piece.end());
  for (const detail::Lz4Piece& piece : proof.pieces.lz4) {
    // More literals than the piece has bytes mean the same: it has nothing else.
    for (const std::uint32_t number :
         {piece.literals_at, std::min(piece.literals, proof.pieces.piece_length), piece.last_token,
          std::min(piece.last_literals, proof.pieces.piece_length)})
      append_number(secret, number, 2);
    append_number(secret, piece.match, 1);
  }
  // The chunk's nonce is safe here too: it differs between encodings, and the encoding determines the
  // message.
  return detail::seal_proof_frame(key_of_piece_proof(keys, hash), stored, clear, secret);
}

std::optional<ByteRange> PieceLayout::stored_range(ByteRange part) const {
  if (part.length == 0 || std::uint64_t{part.offset} + part.length > chunk.plain_length) return std::nullopt;
  const ByteRange packed = pieces.packed_range(part);
  return ByteRange{static_cast<std::uint32_t>(detail::body_offset(chunk)) + packed.offset, packed.length};
}

std::optional<PieceLayout> find_piece_proof(std::size_t stored_length, ByteSpan behind) {
  if (behind.size() < kMaxChunkOverhead + kLayoutHead) return std::nullopt;
  ByteSpan clear = behind.subspan(detail::kHeader + detail::kNonce);
  PieceLayout out;
  out.chunk.plain_length = take_number(clear, 4);
  out.chunk.encoding = static_cast<ChunkEncoding>(take_number(clear, 1));
  out.chunk.encrypted = take_number(clear, 1) != 0;
  if (!may_have_pieces(out.chunk) || behind.size() < out.proof_length()) return std::nullopt;
  const Result<ChunkHeader> header = check_chunk(behind.first(out.proof_length()));
  if (!header || *header != detail::proof_header(out.proof_length())) return std::nullopt;
  out.nonce = detail::nonce_in(*header, behind);
  out.pieces.piece_length = piece_length_of(out.chunk.encoding);
  for (std::size_t i = 0; i < pieces_in(out.chunk.encoding, out.chunk.plain_length); ++i) {
    const std::uint32_t end = take_number(clear, kEndSize);
    if (end <= out.chunk.body_length || end - out.chunk.body_length > kMaxPackedPiece) return std::nullopt;
    out.pieces.ends.push_back(out.chunk.body_length = end);
  }
  if (detail::stored_size(out.chunk) != stored_length) return std::nullopt;
  return out;
}

Result<PieceProof> open_piece_proof(const ChunkKeys& keys, const ChunkHash& hash, const PieceLayout& layout,
                                    ByteSpan behind) {
  PieceProof out{layout.pieces, std::vector<BlockHash>(layout.pieces.ends.size())};
  std::vector<std::byte> secret(out.hashes.size() * secret_per_piece(layout.chunk.encoding));
  if (!detail::open_proof_frame(key_of_piece_proof(keys, hash), behind.first(layout.proof_length()), secret))
    return detail::damaged(hash, "its proof does not decrypt");
  const MutableByteSpan hashes = std::as_writable_bytes(std::span(out.hashes));
  copy_bytes(ByteSpan(secret).first(hashes.size()), hashes.data());
  for (ByteSpan rest = ByteSpan(secret).subspan(hashes.size()); !rest.empty();) {
    detail::Lz4Piece piece{.end = out.pieces.ends[out.pieces.lz4.size()]};
    for (std::uint32_t* number :
         {&piece.literals_at, &piece.literals, &piece.last_token, &piece.last_literals})
      *number = take_number(rest, 2);
    piece.match = static_cast<std::uint8_t>(take_number(rest, 1));
    out.pieces.lz4.push_back(piece);
  }
  // The tag is not enough: each writer of the domain has the key.
  if (!is_name_of(hash, hash_of_blocks(keys.domain, out.hashes)) && !CFS_MUTANT(codec_proof_believed))
    return detail::damaged(hash, "its proof is that of other content");
  return out;
}

}  // namespace claudefs::codec
