// The keys of the strip index: docs/formats/strip-index.md.
#pragma once

#include <array>
#include <bit>
#include <string>

#include "store/detail/fixed.h"
#include "store/shard_store.h"

namespace claudefs::store::detail {

inline constexpr std::string_view kStripIndexes = "\xff\xffs";
inline constexpr char kByKey = 'k', kByDirectory = 'd', kByUnit = 'u', kTotals = 't';
inline constexpr char kRangeSums = 'r', kGroupSums = 'g';
inline constexpr std::size_t kStripKeyBytes = 13;
// For all disks together. The row without a strip says that some rows are of dropped disks.
inline constexpr std::string_view kStripDisks = "\xff\xffS";

inline std::string index_prefix(const DeviceId& device) {
  return std::string(kStripIndexes).append(as_text(device));
}

template <class T>
std::string ordered(T number) {
  std::array<std::byte, sizeof(T)> bytes{};
  put_fixed(bytes, 0, std::byteswap(number));
  return std::string(as_text(bytes));
}
inline std::string ordered(const ShardKey& key) {
  return ordered(key.segment.value) + ordered(key.index) + ordered(key.generation);
}
inline ShardKey key_at_end(std::string_view row) {
  const ByteSpan bytes = as_bytes(row).last(kStripKeyBytes);
  return {SegmentId{std::byteswap(get_fixed<u64>(bytes, 0))}, get_fixed<u8>(bytes, 8),
          std::byteswap(get_fixed<u32>(bytes, 9))};
}
inline std::string disks_prefix(const ShardKey& key) { return std::string(kStripDisks) + ordered(key); }

}  // namespace claudefs::store::detail
