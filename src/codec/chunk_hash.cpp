#include "codec/chunk_hash.h"
#include "base/hex.h"

#include "codec/detail/blake3.h"
#include "codec/detail/chunk_layout.h"
#include "codec/naming_key.h"

namespace claudefs::codec {

namespace {
int digit_of(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}
}  // namespace

std::string ChunkHash::to_hex() const { return hex_text(bytes); }

std::optional<ChunkHash> ChunkHash::from_hex(std::string_view hex) {
  ChunkHash out;
  if (hex.size() != 2 * out.bytes.size()) return {};
  for (std::size_t i = 0; i < out.bytes.size(); ++i) {
    const int high = digit_of(hex[2 * i]);
    const int low = digit_of(hex[2 * i + 1]);
    if (high < 0 || low < 0) return {};
    out.bytes[i] = static_cast<std::byte>(high << 4 | low);
  }
  return out;
}

SecretKey naming_key(const DomainKey& domain) { return detail::derive_key(domain, detail::kHashPurpose); }

ChunkHash hash_chunk(const DomainKey& domain, ByteSpan content) {
  return hash_with(naming_key(domain), content);
}

ChunkHash hash_with(const SecretKey& key, ByteSpan content) {
  ChunkHash out;
  detail::keyed_hash(key, {content}, out.bytes);
  return out;
}

}  // namespace claudefs::codec
