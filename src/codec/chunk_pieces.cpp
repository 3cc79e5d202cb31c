#include "codec/chunk_pieces.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <openssl/crypto.h>

#include "base/check.h"
#include "base/mutant.h"
#include "codec/compress.h"
#include "codec/detail/chunk_layout.h"
#include "codec/detail/zstd_pieces.h"

namespace claudefs::codec {

namespace {

// Pieces of content that is stored as it is may have any length.
constexpr std::uint32_t kRawPieceLength = 4 << 10;
constexpr std::size_t kPackedMost = kPieceLength + 1024;  // more than a compressed piece ever has

SecretKey chunk_key(const DomainKey& domain, const ChunkHash& hash) {
  return detail::key_of_chunk(domain, hash, detail::kEncryptionPurpose);
}

}  // namespace

std::optional<PieceTable> PieceTable::create(const DomainKey& domain, const ChunkHash& hash, ByteSpan stored,
                                             const SecretKey& secret) {
  const Result<ChunkHeader> header = check_chunk(stored);
  if (!header) return std::nullopt;
  PieceTable out;
  out.secret_ = secret;
  out.encoding_ = header->encoding;
  out.encrypted_ = header->encrypted;
  out.plain_length_ = header->plain_length;
  out.body_offset_ = static_cast<std::uint32_t>(detail::body_offset(*header));
  if (out.encrypted_)
    std::ranges::copy(stored.subspan(detail::nonce_offset(*header), detail::kNonce), out.nonce_.begin());
  const ByteSpan body = stored.subspan(out.body_offset_, header->body_length);
  if (out.encrypted_ && out.encoding_ != ChunkEncoding::raw) {
    Buffer decrypted = Buffer::allocate(body.size());
    aead_decrypt_part(chunk_key(domain, hash), out.nonce_, 0, body, decrypted.mutable_span());
    out.find_pieces(decrypted);
  } else {
    out.find_pieces(body);
  }
  if (out.count() < 2) return std::nullopt;
  const std::vector<ByteSpan> pieces = out.cut(body, 0, out.count());
  if (std::ranges::any_of(pieces, [](ByteSpan piece) { return piece.size() > kPackedMost; }))
    return std::nullopt;
  out.checks_ = secret_tags(secret, pieces);
  return out;
}

// `body` is decrypted, unless it is raw.
void PieceTable::find_pieces(ByteSpan body) {
  if (encoding_ == ChunkEncoding::raw) {
    piece_length_ = kRawPieceLength;
  } else if (encoding_ == ChunkEncoding::lz4) {
    piece_length_ = kPieceLength;
    lz4_ = detail::find_lz4_pieces(kPieceLength, body, plain_length_);
    for (const detail::Lz4Piece& piece : lz4_) ends_.push_back(piece.end);
  } else if (encoding_ == ChunkEncoding::zstd) {
    const detail::ZstdPieces found = detail::find_zstd_pieces(body, plain_length_);
    if (found.length > kPieceLength) return;
    piece_length_ = found.length;
    ends_ = found.ends;
  }
}

std::size_t PieceTable::count() const {
  return encoding_ == ChunkEncoding::raw ? last_piece({0, plain_length_}) + 1 : ends_.size();
}

std::uint32_t PieceTable::begin_of(std::size_t piece) const {
  if (encoding_ == ChunkEncoding::raw)
    return std::min(static_cast<std::uint32_t>(piece) * piece_length_, plain_length_);
  return piece == 0 ? 0 : ends_[piece - 1];
}

std::vector<ByteSpan> PieceTable::cut(ByteSpan stored, std::size_t first, std::size_t end) const {
  std::vector<ByteSpan> pieces;
  pieces.reserve(end - first);
  for (std::size_t i = first; i < end; ++i)
    pieces.push_back(stored.subspan(begin_of(i) - begin_of(first), begin_of(i + 1) - begin_of(i)));
  return pieces;
}

PieceTable::Range PieceTable::stored_range(Range part) const {
  CFS_CHECK(part.length > 0 && part.length <= plain_length_ && part.offset <= plain_length_ - part.length);
  const std::uint32_t begin = begin_of(first_piece(part));
  return {body_offset_ + begin, begin_of(last_piece(part) + 1) - begin};
}

Result<Buffer> PieceTable::open(const DomainKey& domain, const ChunkHash& hash, Range part,
                                const Buffer& stored) const {
  const auto wrong = [&hash](std::string_view why) {
    return fail(Errc::corrupt, fmt::format("chunk {}: {}", hash.to_hex().substr(0, 16), why));
  };
  if (stored.size() != stored_range(part).length) return wrong("a part of it has another length");
  const std::size_t first = first_piece(part), last = last_piece(part);
  const std::vector<ByteSpan> pieces = cut(stored, first, last + 1);
  const std::vector<PieceCheck> found = secret_tags(secret_, pieces);
  if (CRYPTO_memcmp(found.data(), &checks_[first], pieces.size() * sizeof(PieceCheck)) != 0 &&
      !CFS_MUTANT(codec_piece_unchecked,
                  "codec: a piece of a chunk is opened though its check does not hold"))
    return wrong("a piece of it is not what it was");
  const SecretKey key = encrypted_ ? chunk_key(domain, hash) : SecretKey();
  Buffer out = Buffer::allocate(part.length);
  MutableByteSpan rest = out.mutable_span();
  if (encoding_ == ChunkEncoding::raw) {
    decrypt(key, part.offset, stored.span().subspan(part.offset - begin_of(first), part.length), rest);
    return out;
  }
  for (std::size_t i = first; i <= last; ++i) {
    const std::size_t at = i * piece_length_, end = std::min<std::size_t>(at + piece_length_, plain_length_);
    const std::size_t from = part.offset + part.length - rest.size();
    const MutableByteSpan wanted = rest.first(std::min(rest.size(), end - from));
    if (!unpack(i, key, pieces[i - first], from - at, wanted))
      return wrong("a piece of it does not decompress");
    rest = rest.subspan(wanted.size());
  }
  return out;
}

void PieceTable::decrypt(const SecretKey& key, std::size_t body_offset, ByteSpan stored,
                         MutableByteSpan out) const {
  if (encrypted_)
    aead_decrypt_part(key, nonce_, body_offset, stored, out);
  else
    std::ranges::copy(stored, out.begin());
}

// Gives the content of a compressed piece from `skip` on. Works on the stack, because the system takes long
// to give new memory.
Result<> PieceTable::unpack(std::size_t index, const SecretKey& key, ByteSpan stored, std::size_t skip,
                            MutableByteSpan out) const {
  std::array<std::byte, kPackedMost> decrypted;
  const MutableByteSpan packed = MutableByteSpan(decrypted).first(stored.size());
  decrypt(key, begin_of(index), stored, packed);
  std::array<std::byte, kPieceLength> unpacked;
  const std::size_t length = std::min<std::size_t>(piece_length_, plain_length_ - index * piece_length_);
  const MutableByteSpan plain = MutableByteSpan(unpacked).first(length);
  TRY(encoding_ == ChunkEncoding::lz4 ? detail::unpack_lz4_piece(lz4_[index], packed, plain)
                                      : decompress_zstd(packed, plain));
  std::ranges::copy(ByteSpan(plain).subspan(skip, out.size()), out.begin());
  return {};
}

}  // namespace claudefs::codec
