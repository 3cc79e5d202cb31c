// Where things lie on a raw device, and the entries of its tables: docs/formats/device.md. Pure: no I/O.
#pragma once

#include <optional>

#include "base/fields.h"
#include "store/detail/shard_format.h"
#include "store/superblock.h"

namespace claudefs::store::detail {

inline constexpr u32 kUnitBytes = 16u << 10;
inline constexpr u32 kUnitsPerGroup = 131'072;
inline constexpr u32 kEntryBytes = 32;
inline constexpr u32 kPageBytes = 4096;  // part of a table that is written at once
inline constexpr u32 kUnitsPerPage = kPageBytes / kEntryBytes;
inline constexpr u64 kGroupsAt = 1u << 20;  // the superblocks are before them
inline constexpr u64 kTableBytes = u64{kUnitsPerGroup} * kEntryBytes;
inline constexpr u64 kGroupBytes = kTableBytes + u64{kUnitsPerGroup} * kUnitBytes;

constexpr u64 place_of_group(u32 unit) { return kGroupsAt + unit / kUnitsPerGroup * kGroupBytes; }
constexpr u64 place_of_unit(u32 unit) {
  return place_of_group(unit) + kTableBytes + u64{unit % kUnitsPerGroup} * kUnitBytes;
}
constexpr u64 place_of_entry(u32 unit) {
  return place_of_group(unit) + u64{unit % kUnitsPerGroup} * kEntryBytes;
}
// The number of units on a device of so many bytes.
u32 units_on(u64 bytes);
constexpr u32 units_of_shard(u32 length) {
  return static_cast<u32>((shard_file_bytes(length) + kUnitBytes - 1) / kUnitBytes);
}

// Units of one shard that lie one behind the other in one group.
struct Piece {
  ShardInfo shard;
  u64 sequence = 0;
  u32 start = 0;   // the first unit
  u32 count = 0;   // of units
  u32 before = 0;  // how many units of the shard are in the pieces before this one
  static auto fields(auto& self) {
    return field_list(self.shard.key, self.shard.length, self.sequence, self.start, self.count, self.before);
  }
  bool operator==(const Piece& other) const {
    return shard.key == other.shard.key && shard.length == other.shard.length && sequence == other.sequence &&
           start == other.start && count == other.count && before == other.before;
  }
};
void encode_entry(MutableByteSpan out, const Piece& piece, const DeviceId& device);
// Nothing if no piece begins at `unit`, or if the entry is damaged.
std::optional<Piece> parse_entry(ByteSpan in, u32 unit, const DeviceId& device);
// The same without the checksum, which binds an entry to its device and unit.
std::optional<Piece> parse_unverified_entry(ByteSpan in, u32 unit);

}  // namespace claudefs::store::detail
