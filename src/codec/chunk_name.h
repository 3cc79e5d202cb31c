// A chunk's name selects the shard that indexes it. The name is either the hash of its content, or a homed
// name, which selects a shard that the writer chose: docs/formats/chunk.md#names.
#pragma once

#include <algorithm>

#include "base/buffer.h"
#include "codec/chunk_hash.h"

namespace claudefs::codec {

inline constexpr std::size_t kStemBytes = 24;

namespace detail {
inline constexpr std::size_t kRouteAt = 6, kDisplacedAt = kStemBytes, kMarkerAt = 26;
inline constexpr std::string_view kHomeMarker = "CFHOME";
}  // namespace detail

inline bool is_homed(const ChunkHash& name) {
  return as_text(ByteSpan(name.bytes).subspan(detail::kMarkerAt)) == detail::kHomeMarker;
}

// The name whose prefix() modulo `shards` is `home`.
inline ChunkHash homed_name(const ChunkHash& hash, std::uint16_t home, std::uint16_t shards) {
  const std::uint64_t rest = (hash.prefix() >> 16 << 16) % shards;
  const std::uint64_t route = (home + shards - rest) % shards;
  ChunkHash name = hash;
  std::copy_n(hash.bytes.begin() + detail::kRouteAt, 2, name.bytes.begin() + detail::kDisplacedAt);
  name.bytes[detail::kRouteAt] = static_cast<std::byte>(route >> 8);
  name.bytes[detail::kRouteAt + 1] = static_cast<std::byte>(route);
  std::ranges::copy(as_bytes(detail::kHomeMarker), name.bytes.begin() + detail::kMarkerAt);
  return name;
}

// The stem is the part of a hash that all names of the content contain, padded with zeros.
inline ChunkHash stem_of_hash(ChunkHash hash) {
  std::fill(hash.bytes.begin() + detail::kDisplacedAt, hash.bytes.end(), std::byte{0});
  return hash;
}
inline ChunkHash stem_of_homed(ChunkHash name) {
  std::copy_n(name.bytes.begin() + detail::kDisplacedAt, 2, name.bytes.begin() + detail::kRouteAt);
  return stem_of_hash(name);
}

inline bool is_name_of(const ChunkHash& name, const ChunkHash& hash) {
  return name == hash || (is_homed(name) && stem_of_homed(name) == stem_of_hash(hash));
}

}  // namespace claudefs::codec
