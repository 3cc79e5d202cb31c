#include "runtime/detail/device_probe.h"

#include <fcntl.h>
#include <linux/blkzoned.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include <fmt/format.h>

#include "runtime/direct_file.h"

namespace claudefs::runtime {
namespace detail {
namespace {
using SysfsPath = std::filesystem::path;
constexpr u64 kDeviceBlock = DirectFile::kAlignment;

// Empty if sysfs does not show the device.
SysfsPath sysfs_of(const struct stat& device) {
  std::error_code error;
  return std::filesystem::canonical(
      fmt::format("/sys/dev/{}/{}:{}", S_ISBLK(device.st_mode) ? "block" : "char", major(device.st_rdev),
                  minor(device.st_rdev)),
      error);
}

template <class T = u64>
T sysfs_value(const SysfsPath& path) {
  T value{};
  if (path.is_absolute()) std::ifstream(path) >> value;
  return value;
}

// nvme0n1 and ng0n1 are siblings in sysfs. Empty if the name lacks the prefix.
SysfsPath sysfs_sibling(const SysfsPath& device, std::string_view prefix, const std::string& other_prefix) {
  const std::string name = device.filename();
  return name.starts_with(prefix) ? device.parent_path() / (other_prefix + name.substr(prefix.size()))
                                  : SysfsPath();
}

// Commands on sectors with metadata need further buffers, which only the block layer provides.
Result<void> check_sector_format(const DeviceProbe& probe) {
  constexpr u8 kIdentify = 0x06;
  constexpr std::size_t kFormatIndexAt = 26, kFormatsAt = 128;
  alignas(kDeviceBlock) u8 data[kDeviceBlock] = {};
  nvme_admin_cmd command{.opcode = kIdentify,
                         .nsid = probe.nvme.id,
                         .addr = reinterpret_cast<u64>(data),
                         .data_len = sizeof data};
  if (::ioctl(probe.character.get(), NVME_IOCTL_ADMIN_CMD, &command) != 0)
    return fail(Errc::unsupported, "the Identify command is refused; before Linux 6.2 it needs root");
  const std::size_t index = (data[kFormatIndexAt] & 0x0f) | (data[kFormatIndexAt] & 0x60) >> 1;
  const u8* format = data + kFormatsAt + 4 * index;
  if (format[0] != 0 || format[1] != 0) return fail(Errc::unsupported, "its sectors carry metadata");
  if (format[2] > 12 || u64{1} << format[2] != probe.nvme.sector_bytes)
    return fail(Errc::unsupported, "its sector size is not supported");
  return {};
}

Result<void> open_character_device(const SysfsPath& disk, DeviceProbe& probe) {
  const SysfsPath sibling = sysfs_sibling(disk, "nvme", "ng");
  if (sibling.empty()) return fail(Errc::unsupported, "it is not an NVMe namespace");
  // Commands would ignore both the partition's offset and the flag.
  if (sysfs_value(disk / "partition") != 0)
    return fail(Errc::unsupported, "it is a partition, not a whole namespace");
  if (sysfs_value(disk / "ro") != 0) return fail(Errc::unsupported, "it is read-only");
  const std::string path = "/dev" / sibling.filename();
  probe.character = Descriptor(::open(path.c_str(), O_RDWR | O_CLOEXEC));
  if (!probe.character)
    return fail(Errc::unsupported, fmt::format("cannot open {} ({}): let the server's user write it", path,
                                               std::strerror(errno)));
  // In a container, the name may belong to another device.
  struct stat about{};
  if (::fstat(probe.character.get(), &about) < 0 || sysfs_of(about) != sibling)
    return fail(Errc::unsupported, path + " is another device");
  probe.nvme = {sysfs_value<u32>(disk / "nsid"), sysfs_value(disk / "queue/logical_block_size")};
  if (probe.max_transfer_bytes == 0) return fail(Errc::unsupported, "its max transfer size is unknown");
  return check_sector_format(probe);
}

std::string why_no_atomic_writes(const SysfsPath& queue) {
  if (sysfs_value(queue / "atomic_write_unit_max_bytes") < 2 * kDeviceBlock ||
      sysfs_value(queue / "atomic_write_unit_min_bytes") > kDeviceBlock)
    return "the kernel reports no atomic writes of 8 KiB for it";
  std::string cache;
  std::getline(std::ifstream(queue / "write_cache"), cache);
  if (cache != "write through" && sysfs_value(queue / "fua") == 0)
    return "each durable write would need a flush";
  return {};
}
}  // namespace

DeviceProbe probe_device(int block_device) {
  struct stat about{};
  const SysfsPath disk = ::fstat(block_device, &about) == 0 ? sysfs_of(about) : SysfsPath();
  const SysfsPath queue = (sysfs_value(disk / "partition") != 0 ? disk.parent_path() : disk) / "queue";
  DeviceProbe probe;
  auto& why_off = probe.status.why_off;
  // The kernel does not split commands, and each page of memory may take a segment.
  probe.max_transfer_bytes =
      kDeviceBlock * std::min({sysfs_value(queue / "max_hw_sectors_kb") * 1_KiB / kDeviceBlock,
                               sysfs_value(queue / "max_segments"), 1_MiB / kDeviceBlock});
  probe.max_discard_bytes = sysfs_value(queue / "discard_max_bytes");
  if (probe.max_discard_bytes == 0 && !disk.empty()) why_off[kDiscard] = "the device does not support it";
  if (const Result<void> opened = open_character_device(disk, probe); !opened)
    why_off[kNvmePassthrough] = opened.error().text;
  why_off[kAtomicWrites] = why_no_atomic_writes(queue);
  probe.limits.max_atomic_bytes = sysfs_value(queue / "atomic_write_unit_max_bytes");
  u32 zone_sectors = 0;
  if (::ioctl(block_device, BLKGETZONESZ, &zone_sectors) < 0 || zone_sectors == 0 ||
      sysfs_value<std::string>(queue / "zoned") == "host-aware") {
    why_off[kZns] = "it is not zoned";
    return probe;
  }
  probe.limits.max_append_bytes = std::max(
      kDeviceBlock, std::min(probe.max_transfer_bytes, sysfs_value(queue / "zone_append_max_bytes")));
  why_off[kAtomicWrites] = why_off[kDiscard] = why_off[kFdp] = "it is zoned";
  return probe;
}

Result<std::vector<Zone>> report_zones(int block_device, const std::string& path) {
  constexpr u32 kZonesPerCall = 1024;
  constexpr u64 kSector = 512;
  Buffer memory = Buffer::zeros(sizeof(blk_zone_report) + kZonesPerCall * sizeof(blk_zone));
  auto* report = reinterpret_cast<blk_zone_report*>(memory.data());
  std::vector<Zone> zones;
  do {
    report->nr_zones = kZonesPerCall;
    if (::ioctl(block_device, BLKREPORTZONE, report) < 0)
      return fail_errno(errno, "list the zones of " + path);
    for (const blk_zone& zone : std::span<const blk_zone>(report->zones, report->nr_zones)) {
      const bool offline = zone.cond == BLK_ZONE_COND_OFFLINE,
                 read_only = zone.cond == BLK_ZONE_COND_READONLY;
      const bool full = read_only || zone.cond == BLK_ZONE_COND_FULL;  // without a write pointer
      const u64 written = offline ? 0 : full ? zone.capacity : zone.wp - zone.start;
      zones.push_back(
          {zone.start * kSector, zone.capacity * kSector, written * kSector, !offline && !read_only});
      report->sector = zone.start + zone.len;
    }
  } while (report->nr_zones != 0);
  return zones;
}

}  // namespace detail

Result<std::string> resolve_character_device(const std::string& path) {
  struct stat about{};
  if (::stat(path.c_str(), &about) < 0 || !S_ISCHR(about.st_mode)) return path;
  const detail::SysfsPath sibling = detail::sysfs_sibling(detail::sysfs_of(about), "ng", "nvme");
  const std::string block = "/dev" / sibling.filename();
  if (sibling.empty() || ::stat(block.c_str(), &about) < 0 || detail::sysfs_of(about) != sibling)
    return fail(Errc::invalid_argument,
                path + " is a character device without a block device: give one that `lsblk` lists");
  return block;
}

}  // namespace claudefs::runtime
