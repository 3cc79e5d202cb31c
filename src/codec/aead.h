// AES-256-GCM, one message per call. Pure and thread-safe. Each call costs about a microsecond plus the time
// for the bytes.
//
// Never use the same nonce for two messages under one key; chunk_frame.h shows how to derive a nonce from the
// message.
#pragma once

#include <array>
#include <cstddef>

#include "base/buffer.h"
#include "codec/secret_key.h"

namespace claudefs::codec {

using AeadNonce = std::array<std::byte, 12>;
using AeadTag = std::array<std::byte, 16>;

// The inputs besides the message itself.
struct AeadContext {
  const SecretKey& key;
  const AeadNonce& nonce;
  ByteSpan associated;  // not encrypted, but bound to the message
};

// Encrypts `plain` into `cipher`, which has the same length. Both may be the same bytes.
AeadTag aead_seal(const AeadContext& context, ByteSpan plain, MutableByteSpan cipher);

// Decrypts. Returns false if the key, the nonce, the associated data, `cipher` or the tag is not the one from
// aead_seal(); `plain` is then undefined and must not be used.
[[nodiscard]] bool aead_open(const AeadContext& context, ByteSpan cipher, const AeadTag& tag,
                             MutableByteSpan plain);

// Decrypts a part of a message that begins `offset` bytes after its start, and checks nothing: the caller
// must check `plain` by other means.
void aead_decrypt_part(const SecretKey& key, const AeadNonce& nonce, std::size_t offset, ByteSpan cipher,
                       MutableByteSpan plain);

}  // namespace claudefs::codec
