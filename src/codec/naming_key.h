// The key that names a domain's chunks. It cannot decrypt them, so a paired site may have it.
#pragma once

#include "codec/chunk_hash.h"

namespace claudefs::codec {

SecretKey naming_key(const DomainKey& domain);
ChunkHash hash_with(const SecretKey& key, ByteSpan content);

}  // namespace claudefs::codec
