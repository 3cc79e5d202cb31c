// Local files through the event loop. What io_uring cannot do runs on the offload pool.
#pragma once

#include <sys/statvfs.h>

#include "runtime/block_device.h"
#include "runtime/detail/device_file.h"
#include "runtime/env.h"

namespace claudefs::runtime::detail {

DiskSpace space_of(const struct statvfs& about, bool is_root);

// What the disks of all reactors of a process share.
struct ProcessDisks {
  FurtherDiskBytes bytes;
  std::mutex lock;  // for the rest
  DeviceFeatures disabled;
  std::map<std::string, std::shared_ptr<SharedDeviceStatus>> devices;  // by path
};

class UringDisk final : public Disk, public BlockDevices {
 public:
  UringDisk(UringLoop& loop, Offload& offload, unsigned reactor, ProcessDisks& all)
      : ring_{loop, offload, reactor, all.bytes}, all_(all) {}
  Task<Result<std::unique_ptr<File>>> open(std::string path, OpenMode mode) override;
  Task<Result<void>> remove(std::string path) override;
  Task<Result<void>> rename(std::string from, std::string to) override;
  Task<Result<void>> make_directory(std::string path) override;
  Task<Result<std::vector<std::string>>> list(std::string path) override;
  Task<Result<void>> sync_directory(std::string path) override;
  Task<Result<DiskSpace>> space(std::string path) override;
  void disable(DeviceFeatures features) override;
  const DeviceStatus* status(const std::string& path) const override;
  DiskRing& ring() { return ring_; }
  const DiskRing& ring() const { return ring_; }

 private:
  Task<Result<std::unique_ptr<File>>> open_device(Descriptor file, std::string path);

  DiskRing ring_;
  ProcessDisks& all_;
  UringLoop& loop_ = ring_.loop;
  Offload& offload_ = ring_.offload;
  mutable std::map<std::string, DeviceStatus> copies_;  // that status() has returned
};

}  // namespace claudefs::runtime::detail
