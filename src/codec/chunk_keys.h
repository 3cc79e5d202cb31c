// Key epochs of stored chunks (docs/formats/chunk.md#key-epochs). The domain key names a chunk for ever, and
// the key of an epoch encrypts it. Pure and thread-safe.
#pragma once

#include "codec/chunk_frame.h"

namespace claudefs::codec {

using KeyEpoch = std::uint16_t;

struct ChunkKeys {
  // Epoch 0 encrypts with the domain key. Unencrypted chunks have no other epoch.
  ChunkKeys(const DomainKey& key = {}) : domain(key), cipher(key) {}
  ChunkKeys(const DomainKey& key, KeyEpoch number, const SecretKey& epoch_secret);

  DomainKey domain;
  DomainKey cipher;
  KeyEpoch epoch = 0;
};

// Of a stored chunk or a proof. Verifies nothing.
KeyEpoch key_epoch_of(ByteSpan stored);

// Like those in chunk_frame.h, which use epoch 0.
Result<Buffer> seal_chunk(const ChunkCodecOptions& options, const ChunkKeys& keys, const ChunkHash& hash,
                          ByteSpan plain, PieceIndex* pieces = nullptr);
Result<Buffer> seal_delta(const ChunkKeys& keys, const ChunkHash& hash, ByteSpan plain, DeltaBase base,
                          bool encrypt = true);
Result<Buffer> open_chunk(const ChunkKeys& keys, const ChunkHash& expected, const Buffer& stored,
                          ByteSpan base = {}, Checksum checksum = Checksum::verify);

// The stored length of content that does not compress.
std::size_t raw_stored_length(const ChunkCodecOptions& options, std::size_t plain_length);
// Like seal_chunk, but the result is the beginning of `stored`, which has at least raw_stored_length bytes.
Result<Buffer> seal_chunk_into(const ChunkCodecOptions& options, const ChunkKeys& keys, const ChunkHash& hash,
                               ByteSpan plain, Buffer stored, PieceIndex* pieces = nullptr);

// `stored` is an encrypted chunk, perhaps followed by its proof. Encoding and length stay the same; a wrong
// proof is dropped. Errors: corrupt, wrong_version.
Result<Buffer> reencrypt_chunk(const ChunkKeys& from, const ChunkKeys& to, const ChunkHash& hash,
                               const Buffer& stored);

}  // namespace claudefs::codec
