// What a block device offers besides File and DirectFile: docs/decisions/0071-nvme-paths.md. Disk::open
// returns one for OpenMode::read_write. Call go_direct() first, and keep to DirectFile's alignment.
#pragma once

#include <array>
#include <bitset>
#include <string_view>

#include "runtime/env.h"

namespace claudefs::runtime {

// From short to long. A device with Flexible Data Placement (FDP) keeps them in separate erase blocks.
enum class Lifetime : u8 { metadata, fresh, rewritten };
inline constexpr std::array<std::string_view, 3> kLifetimeNames{"metadata", "fresh", "rewritten"};

struct Zone {
  u64 start = 0;  // all in bytes
  u64 capacity = 0;
  u64 written = 0;  // the capacity once it is finished; 0 if it is offline
  bool writable = true;
};
enum class ZoneAction : u8 { finish, reset };

class BlockDevice {
 public:
  struct Limits {
    u64 max_atomic_bytes = 0;  // 0: no atomic writes; otherwise at least two blocks
    u64 max_append_bytes = 0;  // 0: not zoned
  };
  struct WriteOptions {
    Lifetime lifetime = Lifetime::metadata;
    bool durable = false;  // these bytes only, without a flush
  };
  virtual ~BlockDevice() = default;
  virtual Limits limits() const = 0;
  bool is_zoned() const { return limits().max_append_bytes != 0; }

  virtual Task<Result<void>> write(u64 offset, std::vector<Buffer> pieces, WriteOptions options) = 0;
  // Durable, and never torn. The size is a power of two that divides the offset. Errors: unsupported (nothing
  // was written), those of the disk.
  virtual Task<Result<void>> write_atomically(u64 offset, Buffer bytes) = 0;

  virtual Task<Result<std::vector<Zone>>> zones() = 0;
  // Returns the offset that the device chose: concurrent appends land in any order. Any number of the
  // device's sectors may be appended. Appends and zone actions are durable after a flush.
  virtual Task<Result<u64>> append(u64 zone_start, std::vector<Buffer> pieces, Lifetime lifetime) = 0;
  virtual Task<Result<void>> manage_zone(u64 zone_start, ZoneAction action) = 0;
};

enum DeviceFeature : u8 { kNvmePassthrough, kFdp, kZns, kAtomicWrites, kDiscard };
inline constexpr std::array<std::string_view, 5> kDeviceFeatureNames{"nvme_passthrough", "fdp", "zns",
                                                                     "atomic_writes", "discard"};
using DeviceFeatures = std::bitset<kDeviceFeatureNames.size()>;

struct DeviceStatus {
  std::array<std::string, kDeviceFeatureNames.size()> why_off;  // by feature; empty: in use
  std::array<u64, kDeviceFeatureNames.size()> feature_bytes{};
  std::array<u64, kLifetimeNames.size()> written_bytes{};
  u64 flushes = 0;
  u64 zone_resets = 0;
  u64 passthrough_errors = 0;
  bool uses(DeviceFeature feature) const { return why_off[feature].empty(); }
};

// The Disk of a Reactor is one. Passthrough needs ReactorOptions::device_queues.
class BlockDevices {
 public:
  virtual ~BlockDevices() = default;
  virtual void disable(DeviceFeatures features) = 0;  // before any device is opened
  // As of this call. Null: no block device was opened by this path.
  virtual const DeviceStatus* status(const std::string& path) const = 0;
};

// The block device of an NVMe namespace's character device. Any other character device is an error, and all
// other paths are returned as they are.
Result<std::string> resolve_character_device(const std::string& path);

}  // namespace claudefs::runtime
