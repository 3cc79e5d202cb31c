#include "codec/chunk_pieces.h"

#include <algorithm>
#include <array>

#include "base/check.h"
#include "base/mutant.h"
#include "codec/compress.h"
#include "codec/detail/chunk_layout.h"
#include "codec/detail/zstd_pieces.h"

namespace claudefs::codec {

namespace {

SecretKey chunk_key(const ChunkKeys& keys, const ChunkHash& hash, const ChunkHeader& header) {
  return header.encrypted ? detail::key_of_chunk(keys.cipher, hash, detail::kEncryptionPurpose) : SecretKey();
}

PieceTable::Range blocks_around(PieceTable::Range part, std::uint32_t plain_length,
                                std::uint32_t block_length) {
  CFS_CHECK(part.length > 0 && part.length <= plain_length && part.offset <= plain_length - part.length);
  const std::uint32_t begin = part.offset / block_length * block_length;
  const std::uint32_t end = (part.offset + part.length + block_length - 1) / block_length * block_length;
  return {begin, std::min(end, plain_length) - begin};
}

}  // namespace

PieceTable::PieceTable(const ChunkHeader& header, ChunkProof proof)
    : header_(header), proof_(std::move(proof)) {}

PieceTable::PieceTable(const PieceLayout& layout, PieceProof proof)
    : header_(layout.chunk),
      proof_{layout.nonce, std::move(proof.hashes)},
      hashed_length_(proof.pieces.piece_length),
      pieces_(std::move(proof.pieces)) {}

std::optional<PieceTable> PieceTable::create(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan stored,
                                             ByteSpan plain) {
  const Result<ChunkHeader> header = check_chunk(stored);
  if (!header || header->plain_length != plain.size() || blocks_in(plain.size()) < 2) return std::nullopt;
  PieceTable out(*header, {detail::nonce_in(*header, stored), {}});
  if (header->encoding != ChunkEncoding::raw) {
    Buffer body = Buffer::allocate(header->body_length);
    out.decrypt(chunk_key(keys, hash, *header), 0, stored.subspan(detail::body_offset(*header), body.size()),
                body.mutable_span());
    out.find_pieces(body);
    if (out.pieces_.ends.size() < 2) return std::nullopt;
    for (std::size_t i = 0; i < out.pieces_.ends.size(); ++i)
      if (out.pieces_.ends[i] - out.pieces_.begin_of(i) > kMaxPackedPiece) return std::nullopt;
  }
  out.proof_.blocks = hash_blocks(keys.domain, plain);
  return out;
}

// `body` is decrypted.
void PieceTable::find_pieces(ByteSpan body) {
  if (header_.encoding == ChunkEncoding::lz4) {
    for (const std::uint32_t length :
         {kLz4PieceLength, kPieceLength})  // older releases wrote the longer ones
      if (pieces_.ends.empty())
        pieces_ = PieceIndex::of_lz4(length, detail::find_lz4_pieces(length, body, plain_length()));
  } else if (header_.encoding == ChunkEncoding::zstd) {
    const detail::ZstdPieces found = detail::find_zstd_pieces(body, plain_length());
    if (found.length <= kPieceLength) pieces_ = {found.length, found.ends, {}};
  }
}

PieceTable::Range PieceTable::raw_range(const ChunkHeader& header, Range part) {
  const Range blocks = blocks_around(part, header.plain_length, kBlockLength);
  return {static_cast<std::uint32_t>(detail::body_offset(header)) + blocks.offset, blocks.length};
}

PieceTable::Range PieceTable::stored_range(Range part) const {
  if (header_.encoding == ChunkEncoding::raw) return raw_range(header_, part);
  const Range packed = pieces_.packed_range(blocks_around(part, plain_length(), hashed_length_));
  return {static_cast<std::uint32_t>(detail::body_offset(header_)) + packed.offset, packed.length};
}

Result<Buffer> PieceTable::open(const ChunkKeys& keys, const ChunkHash& hash, Range part,
                                const Buffer& stored) const {
  if (stored.size() != stored_range(part).length)
    return detail::damaged(hash, "a part of it has another length");
  const Range blocks = blocks_around(part, plain_length(), hashed_length_);
  const SecretKey key = chunk_key(keys, hash, header_);
  Buffer plain = Buffer::allocate(blocks.length);
  if (header_.encoding == ChunkEncoding::raw)
    decrypt(key, blocks.offset, stored, plain.mutable_span());
  else if (!unpack(key, blocks, stored, plain.mutable_span()))
    return detail::damaged(hash, "a piece of it does not decompress");
  const std::size_t first = blocks.offset / hashed_length_;
  const std::vector<BlockHash> found = merge_blocks(
      keys.domain, hash_blocks(keys.domain, plain, blocks.offset / kBlockLength), hashed_length_);
  if (!std::ranges::equal(found, std::span(proof_.blocks).subspan(first, found.size())) &&
      !CFS_MUTANT(codec_piece_unchecked))
    return detail::damaged(hash, "a block of it has another hash");
  return plain.slice(part.offset - blocks.offset, part.length);
}

void PieceTable::decrypt(const SecretKey& key, std::size_t body_offset, ByteSpan stored,
                         MutableByteSpan out) const {
  if (header_.encrypted)
    aead_decrypt_part(key, proof_.nonce, body_offset, stored, out);
  else
    copy_bytes(stored, out.data());
}

// Works on the stack, because the system takes long to give new memory.
Result<> PieceTable::unpack(const SecretKey& key, Range part, ByteSpan stored, MutableByteSpan out) const {
  std::array<std::byte, kMaxPackedPiece> decrypted;
  std::array<std::byte, kPieceLength> unpacked;
  std::size_t skip = part.offset % pieces_.piece_length;
  for (std::size_t i = pieces_.first_of(part); i <= pieces_.last_of(part); ++i, skip = 0) {
    const MutableByteSpan packed = MutableByteSpan(decrypted).first(pieces_.ends[i] - pieces_.begin_of(i));
    decrypt(key, pieces_.begin_of(i), stored.first(packed.size()), packed);
    stored = stored.subspan(packed.size());
    const std::size_t length =
        std::min<std::size_t>(pieces_.piece_length, plain_length() - i * pieces_.piece_length);
    const bool wants_all = skip == 0 && length <= out.size();
    const MutableByteSpan plain = (wants_all ? out : MutableByteSpan(unpacked)).first(length);
    TRY(header_.encoding == ChunkEncoding::lz4 ? detail::unpack_lz4_piece(pieces_.lz4[i], packed, plain)
                                               : decompress_zstd(packed, plain));
    const ByteSpan wanted = plain.subspan(skip, std::min(length - skip, out.size()));
    if (!wants_all) copy_bytes(wanted, out.data());
    out = out.subspan(wanted.size());
  }
  return {};
}

}  // namespace claudefs::codec
