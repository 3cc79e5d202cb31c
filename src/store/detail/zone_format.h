// The commit records of a zoned device: docs/formats/zones.md. Pure: no I/O.
#pragma once

#include "store/detail/strip_index.h"

namespace claudefs::store::detail {

inline constexpr u32 kSuperblockZones = 2;
inline constexpr u32 kMaxRecordStrips = 64;
inline constexpr u32 kMaxRecordUnits =
    512;  // of its strips; even with a run for each, the record fits a unit

struct ZoneRecord {
  u64 first_sequence = 0;  // a strip with a lower one is from before the zone's last reset
  u64 last_sequence = 0;   // of the last strip; those before it count down by one
  u32 previous = 0;        // the unit of the zone's previous record; 0: none
  std::vector<Strip> strips;
};

// Returns one unit.
Buffer encode_zone_record(const ZoneRecord& record, u32 unit, const DeviceId& device);
// Nothing unless this is a valid record for `unit`, in the zone that starts at `zone_start`.
std::optional<ZoneRecord> parse_zone_record(ByteSpan in, u32 unit, u32 zone_start, const DeviceId& device);
void set_zone_record_checksum(MutableByteSpan record, u32 unit, const DeviceId& device);

}  // namespace claudefs::store::detail
