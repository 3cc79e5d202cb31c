// NVMe commands, as in the NVM and Zoned Namespace command sets and the base specification 2.1. Pure: no I/O.
#pragma once

#include <linux/nvme_ioctl.h>

#include <optional>

#include "runtime/block_device.h"

namespace claudefs::runtime::detail {

struct NvmeNamespace {
  u32 id = 0;
  u64 sector_bytes = 0;

  // The caller adds the address and length of the data.
  nvme_uring_cmd read(u64 offset, u64 length) const;
  nvme_uring_cmd write(u64 offset, u64 length, bool durable, std::optional<u16> placement) const;
  nvme_uring_cmd append(u64 zone_start, u64 length) const;
  nvme_uring_cmd manage_zone(u64 zone_start, ZoneAction action) const;
  nvme_uring_cmd deallocate(u64 offset, u64 length, MutableByteSpan data) const;  // fills `data`
  nvme_uring_cmd placement_status(u64 length) const;
};

// The placement identifiers of each reclaim unit handle, one per reclaim group.
using PlacementHandles = std::vector<std::vector<u16>>;
PlacementHandles parse_placement_status(ByteSpan status);

}  // namespace claudefs::runtime::detail
