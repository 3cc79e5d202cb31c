// Keys for a single file or record, so that no nonce has to be tracked across crashes. Pure and thread-safe.
#pragma once

#include "base/buffer.h"
#include "base/ids.h"
#include "codec/secret_key.h"

namespace claudefs::codec {

// `purpose` is unique in the whole program.
SecretKey derive_subkey(const SecretKey& key, const char* purpose, ByteSpan salt);

// AES-256-CTR in place, for bytes at `offset` of a stream. A key must encrypt each offset only once.
void apply_key_stream(const SecretKey& key, u64 offset, MutableByteSpan bytes);

}  // namespace claudefs::codec
