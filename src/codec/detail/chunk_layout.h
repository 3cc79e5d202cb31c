// The layout of a stored chunk. See docs/formats/chunk.md.
#pragma once

#include <array>
#include <cstddef>

#include "base/buffer.h"
#include "codec/aead.h"
#include "codec/chunk_keys.h"

namespace claudefs::codec::detail {

inline constexpr std::size_t kBoundHeader = 16;  // the part of the header that the checksum and the tag cover
inline constexpr std::size_t kHeader = 20;
inline constexpr std::size_t kNonce = std::tuple_size_v<AeadNonce>;
inline constexpr std::size_t kTag = std::tuple_size_v<AeadTag>;
static_assert(kHeader + kNonce + kTag == kMaxChunkOverhead);

inline constexpr std::size_t kHash = 32;

inline constexpr char kHashPurpose[] = "claudefs chunk hash v1";
inline constexpr char kEncryptionPurpose[] = "claudefs chunk encryption v1";

inline std::size_t base_size(const ChunkHeader& header) { return header.base ? kHash : 0; }
inline std::size_t nonce_offset(const ChunkHeader& header) { return kHeader + base_size(header); }
inline std::size_t body_offset(const ChunkHeader& header) {
  return nonce_offset(header) + (header.encrypted ? kNonce : 0);
}
inline std::size_t stored_size(const ChunkHeader& header) {
  return body_offset(header) + header.body_length + (header.encrypted ? kTag : 0);
}

// Reads bytes 0 to 15, and checks nothing. The hash of a base stays zero.
ChunkHeader read_header(ByteSpan stored);
AeadNonce nonce_in(const ChunkHeader& header, ByteSpan stored);  // zeros if the chunk is not encrypted
AeadTag tag_in(ByteSpan stored);
std::unexpected<Error> damaged(const ChunkHash& hash, std::string_view why);

// Writes bytes 0 to 15 and the hash of the base.
void put_header(const ChunkHeader& header, KeyEpoch epoch, MutableByteSpan stored);
// Writes bytes 16 to 19: the checksum of all other bytes.
void put_checksum(MutableByteSpan stored);

// A key that only this chunk has. `purpose` names it, as derive_key() wants.
SecretKey key_of_chunk(const DomainKey& domain, const ChunkHash& hash, const char* purpose);

// The keys of one chunk, and the data to which its message is bound.
struct ChunkCipher {
  ChunkCipher(const DomainKey& domain, const ChunkHash& hash, const ChunkHeader& header, ByteSpan stored);
  AeadNonce nonce_for(const ChunkHeader& header, ByteSpan content) const;
  ByteSpan associated() const { return ByteSpan(associated_).first(associated_size_); }

  SecretKey chunk_key;
  SecretKey nonce_key;

 private:
  std::array<std::byte, 2 * kHash + kBoundHeader> associated_;
  std::size_t associated_size_ = 0;
};

}  // namespace claudefs::codec::detail
