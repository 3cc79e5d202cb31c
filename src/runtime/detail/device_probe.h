// Asks the kernel what a block device can do. These functions block: run them on the offload pool.
#pragma once

#include "runtime/detail/descriptor.h"
#include "runtime/detail/nvme.h"

namespace claudefs::runtime::detail {

struct DeviceProbe {
  DeviceStatus status;
  BlockDevice::Limits limits;
  Descriptor character;  // of the same NVMe namespace
  NvmeNamespace nvme;
  u64 max_transfer_bytes = 0;
  u64 max_discard_bytes = 0;
};
DeviceProbe probe_device(int block_device);
Result<std::vector<Zone>> report_zones(int block_device, const std::string& path);

}  // namespace claudefs::runtime::detail
