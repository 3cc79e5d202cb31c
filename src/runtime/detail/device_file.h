// An open block device. It sends NVMe commands where it can, and otherwise uses the block layer.
#pragma once

#include "runtime/block_device.h"
#include "runtime/detail/descriptor.h"
#include "runtime/detail/disk_queues.h"

namespace claudefs::runtime::detail {

// `status` is shared by all files of this path. The first one sets it.
Task<Result<std::unique_ptr<File>>> open_device_file(DiskQueues& queues, Offload& offload, Descriptor file,
                                                     std::string path, DeviceFeatures disabled,
                                                     std::shared_ptr<DeviceStatus>& status);

}  // namespace claudefs::runtime::detail
