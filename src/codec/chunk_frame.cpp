#include "codec/chunk_frame.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/check.h"
#include "codec/aead.h"
#include "codec/chunk_name.h"
#include "codec/chunk_proof.h"
#include "codec/delta.h"
#include "codec/detail/blake3.h"
#include "codec/detail/chunk_layout.h"
#include "codec/subkey.h"

namespace claudefs::codec {

namespace {

using detail::damaged;

// Encrypts the content into its place in `stored`, where it may already be, and adds the nonce and the tag.
void encrypt(const ChunkKeys& keys, const ChunkHash& hash, const ChunkHeader& header, ByteSpan content,
             MutableByteSpan stored) {
  const detail::ChunkCipher cipher(keys.cipher, hash, header, stored);
  const MutableByteSpan body = stored.subspan(detail::body_offset(header), header.body_length);
  AeadNonce nonce = cipher.nonce_for(header, content);
  if (keys.epoch != 0) {
    nonce[0] = static_cast<std::byte>(keys.epoch);
    nonce[1] = static_cast<std::byte>(keys.epoch >> 8);
  }
  const AeadTag tag = aead_seal({cipher.chunk_key, nonce, cipher.associated()}, content, body);
  std::ranges::copy(nonce, stored.subspan(detail::nonce_offset(header)).begin());
  std::ranges::copy(tag, stored.last(detail::kTag).begin());
}

// Returns the encoded content. `stored` must have passed check_chunk.
Result<Buffer> decrypt(const ChunkKeys& keys, const ChunkHash& hash, const ChunkHeader& header,
                       const Buffer& stored) {
  const ByteSpan all = stored.span();
  const AeadNonce nonce = detail::nonce_in(header, all);
  const AeadTag tag = detail::tag_in(all);
  const detail::ChunkCipher cipher(keys.cipher, hash, header, all);
  Buffer body = Buffer::allocate(header.body_length);
  if (!aead_open({cipher.chunk_key, nonce, cipher.associated()},
                 all.subspan(detail::body_offset(header), header.body_length), tag, body.mutable_span()))
    return damaged(hash, "does not decrypt: damaged, or sealed under another key");
  return body;
}

// `content` is encoded. It is already at its place in `stored`, unless it is the unchanged content of the
// chunk.
Buffer finish(const ChunkKeys& keys, const ChunkHash& hash, const ChunkHeader& header, ByteSpan content,
              Buffer stored) {
  stored = stored.slice(0, detail::stored_size(header));
  detail::put_header(header, header.encrypted ? keys.epoch : 0, stored.mutable_span());
  if (header.encrypted)
    encrypt(keys, hash, header, content, stored.mutable_span());
  else if (header.encoding == ChunkEncoding::raw)
    copy_bytes(content, stored.mutable_span().subspan(detail::body_offset(header)).data());
  detail::put_checksum(stored.mutable_span());
  return stored;
}

Result<void> check_length(ByteSpan plain) {
  if (plain.empty() || plain.size() > kMaxChunkLength)
    return fail(Errc::invalid_argument,
                fmt::format("a chunk has 1 to {} bytes, this one {}", kMaxChunkLength, plain.size()));
  return {};
}

Result<> decode(const ChunkHeader& header, ByteSpan content, ByteSpan base, MutableByteSpan out) {
  if (header.encoding == ChunkEncoding::delta) return decompress_delta(content, base, out);
  return header.encoding == ChunkEncoding::zstd ? decompress_zstd(content, out)
                                                : decompress_lz4(content, out);
}

}  // namespace

DomainKey unencrypted_domain(const DomainKey& domain) {
  return {detail::derive_key(domain, "claudefs unencrypted domain v1")};
}

std::size_t raw_stored_length(const ChunkCodecOptions& options, std::size_t plain_length) {
  return plain_length + detail::stored_size({.encrypted = options.encrypt});
}

Result<Buffer> seal_chunk(const ChunkCodecOptions& options, const ChunkKeys& keys, const ChunkHash& hash,
                          ByteSpan plain, PieceIndex* pieces) {
  TRY(check_length(plain));
  return seal_chunk_into(options, keys, hash, plain,
                         Buffer::allocate(raw_stored_length(options, plain.size())), pieces);
}

Result<Buffer> seal_chunk_into(const ChunkCodecOptions& options, const ChunkKeys& keys, const ChunkHash& hash,
                               ByteSpan plain, Buffer stored, PieceIndex* pieces) {
  TRY(check_length(plain));
  CFS_CHECK(stored.size() >= raw_stored_length(options, plain.size()));
  const auto length = static_cast<std::uint32_t>(plain.size());
  ChunkHeader header{.encrypted = options.encrypt, .plain_length = length, .body_length = length};
  const MutableByteSpan body = stored.mutable_span().subspan(detail::body_offset(header), length);
  const bool in_pieces = options.in_pieces && plain.size() > kPieceLength;
  const std::size_t packed = in_pieces ? compress_in_pieces(options.compression, plain, body, pieces)
                                       : compress(options.compression, plain, body);
  if (packed == 0) return finish(keys, hash, header, plain, std::move(stored));
  header.encoding = options.compression.by == Compressor::zstd ? ChunkEncoding::zstd : ChunkEncoding::lz4;
  header.body_length = static_cast<std::uint32_t>(packed);
  return finish(keys, hash, header, body.first(packed), std::move(stored));
}

Result<Buffer> seal_delta(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan plain, DeltaBase base,
                          bool encrypt) {
  TRY(check_length(plain));
  const auto length = static_cast<std::uint32_t>(plain.size());
  ChunkHeader header{.encoding = ChunkEncoding::delta,
                     .encrypted = encrypt,
                     .plain_length = length,
                     .body_length = length,
                     .base = base.hash};
  Buffer stored = Buffer::allocate(detail::stored_size(header));
  const std::size_t room = length - std::min<std::size_t>(length, detail::kHash + 1);
  const MutableByteSpan body = stored.mutable_span().subspan(detail::body_offset(header), room);
  const std::size_t packed = compress_delta(plain, base.plain, body);
  if (packed == 0) return fail(Errc::not_found, "the two chunks have too little in common");
  header.body_length = static_cast<std::uint32_t>(packed);
  return finish(keys, hash, header, body.first(packed), std::move(stored));
}

Result<Buffer> open_chunk(const ChunkKeys& keys, const ChunkHash& expected, const Buffer& stored,
                          ByteSpan base, Checksum checksum) {
  TRY_ASSIGN(const ChunkHeader header, check_chunk(stored, checksum));
  Buffer content = stored.slice(detail::body_offset(header), header.body_length);
  if (header.encrypted) {
    TRY_ASSIGN(content, decrypt(keys, expected, header, stored));
  }
  if (header.encoding != ChunkEncoding::raw) {
    Buffer unpacked = Buffer::allocate(header.plain_length);
    if (!decode(header, content, base, unpacked.mutable_span()))
      return damaged(expected, "does not decompress");
    content = std::move(unpacked);
  }
  if (!is_name_of(expected, hash_chunk(keys.domain, content)))
    return damaged(expected, "the content has another hash");
  return content;
}

ChunkKeys::ChunkKeys(const DomainKey& key, KeyEpoch number, const SecretKey& epoch_secret)
    : domain(key), cipher{derive_subkey(epoch_secret, "claudefs epoch key v1", key.bytes)}, epoch(number) {}

Result<Buffer> reencrypt_chunk(const ChunkKeys& from, const ChunkKeys& to, const ChunkHash& hash,
                               const Buffer& stored) {
  TRY_ASSIGN(const std::size_t length, stored_length(stored));
  const Buffer old = stored.slice(0, std::min(length, stored.size()));
  TRY_ASSIGN(const ChunkHeader header, check_chunk(old));
  if (!header.encrypted) return damaged(hash, "is not encrypted");
  TRY_ASSIGN(const Buffer content, decrypt(from, hash, header, old));
  // The nonce of raw content is unique only if the hash identifies it.
  if (header.encoding == ChunkEncoding::raw && !is_name_of(hash, hash_chunk(from.domain, content)))
    return damaged(hash, "the content has another hash");
  Buffer chunk = finish(to, hash, header, content, Buffer::allocate(length));
  if (length == stored.size()) return chunk;
  const Buffer proof = reencrypt_proof(from, to, hash, chunk, stored.slice(length));
  return proof.empty() ? chunk : Buffer::join(std::vector{chunk, proof});
}

Result<Buffer> seal_chunk(const ChunkCodecOptions& options, const DomainKey& domain, const ChunkHash& hash,
                          ByteSpan plain) {
  return seal_chunk(options, ChunkKeys(domain), hash, plain);
}
Result<Buffer> seal_delta(const DomainKey& domain, const ChunkHash& hash, ByteSpan plain, DeltaBase base,
                          bool encrypt) {
  return seal_delta(ChunkKeys(domain), hash, plain, base, encrypt);
}
Result<Buffer> open_chunk(const DomainKey& domain, const ChunkHash& expected, const Buffer& stored,
                          ByteSpan base) {
  return open_chunk(ChunkKeys(domain), expected, stored, base);
}

}  // namespace claudefs::codec
