// An open block device. It sends NVMe commands where it can, and otherwise uses the block layer.
#pragma once

#include "runtime/block_device.h"
#include "runtime/detail/descriptor.h"
#include "runtime/detail/disk_ring.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime::detail {

struct SharedDeviceStatus {
  ThreadLock lock;
  DeviceStatus status;
};

// `status` is shared by all files of this path. The first one sets it.
Task<Result<std::unique_ptr<File>>> open_device_file(DiskRing& ring, Descriptor file, std::string path,
                                                     DeviceFeatures disabled,
                                                     std::shared_ptr<SharedDeviceStatus>& status);

}  // namespace claudefs::runtime::detail
