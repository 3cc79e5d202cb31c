#include "codec/detail/chunk_layout.h"

#include <algorithm>
#include <string_view>

#include <fmt/format.h>

#include "base/crc32c.h"
#include "base/mutant.h"
#include "codec/detail/blake3.h"

namespace claudefs::codec {
namespace {

constexpr std::string_view kMagic = "CFCK";
constexpr std::uint8_t kVersion = 4;  // the newest version that we can read
constexpr std::uint8_t kVersionWithEpoch = 4;

// The first version that has this encoding; older versions cannot read such a chunk.
std::uint8_t version_of(ChunkEncoding encoding) {
  switch (encoding) {
    case ChunkEncoding::delta:
      return 3;
    case ChunkEncoding::zstd:
      return 2;
    default:
      return 1;
  }
}

constexpr std::uint8_t kEncrypted = 1;

void put32(MutableByteSpan at, std::uint32_t value) {
  for (std::size_t i = 0; i < 4; ++i) at[i] = static_cast<std::byte>(value >> (8 * i));
}
std::uint32_t get32(ByteSpan at) {
  std::uint32_t out = 0;
  for (std::size_t i = 0; i < 4; ++i) out |= static_cast<std::uint32_t>(at[i]) << (8 * i);
  return out;
}
std::uint32_t checksum_of(ByteSpan stored) {
  return crc32c(stored.subspan(detail::kHeader), crc32c(stored.first(detail::kBoundHeader)));
}

bool fields_hold(const ChunkHeader& header, std::uint8_t flags, std::size_t size) {
  if ((flags & ~kEncrypted) != 0) return false;
  if (header.plain_length == 0 || header.plain_length > kMaxChunkLength) return false;
  if (detail::stored_size(header) != size) return false;
  switch (header.encoding) {
    case ChunkEncoding::raw:
      return header.body_length == header.plain_length;
    case ChunkEncoding::lz4:
    case ChunkEncoding::zstd:
      return header.body_length < header.plain_length;
    case ChunkEncoding::delta:
      return header.body_length + detail::kHash < header.plain_length;
  }
  return false;
}

}  // namespace

namespace detail {

ChunkHeader read_header(ByteSpan stored) {
  ChunkHeader header{.encoding = static_cast<ChunkEncoding>(stored[6]),
                     .encrypted = is_encrypted(stored),
                     .plain_length = get32(stored.subspan(8)),
                     .body_length = get32(stored.subspan(12)),
                     .base = std::nullopt};
  if (header.encoding == ChunkEncoding::delta) header.base.emplace();
  return header;
}

AeadNonce nonce_in(const ChunkHeader& header, ByteSpan stored) {
  AeadNonce nonce{};
  if (header.encrypted) std::ranges::copy(stored.subspan(nonce_offset(header), kNonce), nonce.begin());
  return nonce;
}

AeadTag tag_in(ByteSpan stored) {
  AeadTag tag;
  std::ranges::copy(stored.last(kTag), tag.begin());
  return tag;
}

std::unexpected<Error> damaged(const ChunkHash& hash, std::string_view why) {
  return fail(Errc::corrupt, fmt::format("chunk {}: {}", hash.to_hex().substr(0, 16), why));
}

void put_header(const ChunkHeader& header, KeyEpoch epoch, MutableByteSpan stored) {
  std::ranges::copy(as_bytes(kMagic), stored.begin());
  stored[4] = stored[5] = std::byte{epoch != 0 ? kVersionWithEpoch : version_of(header.encoding)};
  stored[6] = static_cast<std::byte>(header.encoding);
  stored[7] = static_cast<std::byte>(header.encrypted ? kEncrypted : 0);
  put32(stored.subspan(8), header.plain_length);
  put32(stored.subspan(12), header.body_length);
  if (header.base) std::ranges::copy(header.base->bytes, stored.subspan(kHeader).begin());
}

void put_checksum(MutableByteSpan stored) { put32(stored.subspan(kBoundHeader), checksum_of(stored)); }

SecretKey key_of_chunk(const DomainKey& domain, const ChunkHash& hash, const char* purpose) {
  SecretKey out;
  keyed_hash(derive_key(domain, purpose), {hash.bytes}, out.bytes);
  return out;
}

ChunkCipher::ChunkCipher(const DomainKey& domain, const ChunkHash& hash, const ChunkHeader& header,
                         ByteSpan stored)
    : chunk_key(key_of_chunk(domain, hash, kEncryptionPurpose)),
      nonce_key(key_of_chunk(domain, hash, "claudefs chunk nonce v1")) {
  auto rest = associated_.begin();
  if (header.base) rest = std::ranges::copy(header.base->bytes, rest).out;
  rest = std::ranges::copy(hash.bytes, rest).out;
  rest = std::ranges::copy(stored.first(kBoundHeader), rest).out;
  associated_size_ = static_cast<std::size_t>(rest - associated_.begin());
}

AeadNonce ChunkCipher::nonce_for(const ChunkHeader& header, ByteSpan content) const {
  // For raw content, the chunk's hash already identifies the content, and the key depends on this hash.
  const bool is_named = header.encoding == ChunkEncoding::raw || CFS_MUTANT(codec_nonce_without_content);
  // The content comes first, because BLAKE3 is a quarter slower if the content is not aligned to its tree.
  AeadNonce out;
  keyed_hash(nonce_key, {is_named ? ByteSpan() : content, associated()}, out);
  return out;
}

}  // namespace detail

bool is_encrypted(ByteSpan stored) {
  return stored.size() >= detail::kHeader && (static_cast<std::uint8_t>(stored[7]) & kEncrypted) != 0;
}

KeyEpoch key_epoch_of(ByteSpan stored) {
  if (!is_encrypted(stored) || static_cast<std::uint8_t>(stored[5]) < kVersionWithEpoch) return 0;
  const std::size_t nonce = detail::nonce_offset(detail::read_header(stored));
  return stored.size() < nonce + detail::kNonce ? 0 : static_cast<KeyEpoch>(get32(stored.subspan(nonce)));
}

std::optional<ChunkHash> delta_base(ByteSpan stored) {
  if (stored.size() < detail::kHeader || as_text(stored.first(4)) != kMagic ||
      !detail::read_header(stored).base)
    return std::nullopt;
  const Result<ChunkHeader> header = check_chunk(stored);
  return header ? header->base : std::nullopt;
}

Result<std::size_t> stored_length(ByteSpan begin) {
  if (begin.size() < detail::kHeader || as_text(begin.first(4)) != kMagic)
    return fail(Errc::corrupt, "not a stored chunk");
  return detail::stored_size(detail::read_header(begin));
}

Result<ChunkHeader> check_chunk(ByteSpan stored, Checksum checksum) {
  if (stored.size() < detail::kHeader || as_text(stored.first(4)) != kMagic)
    return fail(Errc::corrupt, "not a stored chunk");
  // Check this before the versions, so that a flipped bit there does not look like a newer format.
  if (checksum == Checksum::verify && get32(stored.subspan(detail::kBoundHeader)) != checksum_of(stored))
    return fail(Errc::corrupt, "stored chunk: the checksum does not hold");
  const auto least = static_cast<std::uint8_t>(stored[5]);
  if (least > kVersion)
    return fail(Errc::wrong_version,
                fmt::format("stored chunk needs a claudefs that reads version {}; upgrade this node", least));

  ChunkHeader header = detail::read_header(stored);
  if (header.base) {
    if (stored.size() < detail::body_offset(header))
      return fail(Errc::corrupt, "stored chunk: the header contradicts itself");
    std::ranges::copy(stored.subspan(detail::kHeader, detail::kHash), header.base->bytes.begin());
  }
  if (!fields_hold(header, static_cast<std::uint8_t>(stored[7]), stored.size()))
    return fail(Errc::corrupt, "stored chunk: the header contradicts itself");
  return header;
}

}  // namespace claudefs::codec
