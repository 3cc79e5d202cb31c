// The superblock of a zoned device, with one copy in each of the first two zones: docs/formats/zones.md.
#pragma once

#include "store/superblock.h"

namespace claudefs::store::detail {

// Like their counterparts in device_head.h. `file` is a zoned device.
runtime::Task<Result<std::optional<Superblock>>> look_at_zones(runtime::File& file, std::string path);
runtime::Task<Result<void>> write_zone_head(runtime::File& file, Superblock superblock);
runtime::Task<Result<Superblock>> read_zone_head(runtime::File& file);

}  // namespace claudefs::store::detail
