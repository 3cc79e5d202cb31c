// The name of a chunk: the keyed BLAKE3-256 hash of its content, with the key of its dedupe domain.
//
// Equal content has equal names within a domain. Without the domain key, a name reveals nothing about the
// content.
#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstring>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/buffer.h"
#include "base/fields.h"
#include "codec/secret_key.h"

namespace claudefs::codec {

struct ChunkHash {
  std::array<std::byte, 32> bytes{};

  auto operator<=>(const ChunkHash&) const = default;
  // 64 lower-case digits.
  std::string to_hex() const;
  // The inverse of to_hex(); nothing if `hex` is not 64 hexadecimal digits.
  static std::optional<ChunkHash> from_hex(std::string_view hex);
  // Evenly distributed and the same on every node, so that chunks can be sharded by it.
  std::uint64_t prefix() const {
    std::uint64_t out = 0;
    for (int i = 0; i < 8; ++i) out = out << 8 | static_cast<std::uint64_t>(bytes[i]);
    return out;
  }
  static auto fields(auto& self) { return field_list(self.bytes); }
};

// Pure and thread-safe.
ChunkHash hash_chunk(const DomainKey& domain, ByteSpan content);

}  // namespace claudefs::codec

template <>
struct std::hash<claudefs::codec::ChunkHash> {
  std::size_t operator()(const claudefs::codec::ChunkHash& hash) const noexcept { return hash.prefix(); }
};
