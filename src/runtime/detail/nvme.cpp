#include "runtime/detail/nvme.h"

#include <algorithm>
#include <bit>
#include <map>

namespace claudefs::runtime::detail {
namespace {
static_assert(std::endian::native == std::endian::little);

enum NvmeOpcode : u8 {
  kNvmeWrite = 0x01,
  kNvmeRead = 0x02,
  kNvmeDatasetManagement = 0x09,
  kNvmeIoManagementReceive = 0x12,
  kNvmeZoneManagementSend = 0x79,
  kNvmeZoneAppend = 0x7d,
};

nvme_uring_cmd command_at(const NvmeNamespace& space, NvmeOpcode opcode, u64 offset) {
  CFS_CHECK(offset % space.sector_bytes == 0);
  const u64 sector = offset / space.sector_bytes;
  return {.opcode = opcode,
          .nsid = space.id,
          .cdw10 = static_cast<u32>(sector),
          .cdw11 = static_cast<u32>(sector >> 32)};
}

nvme_uring_cmd transfer_command(const NvmeNamespace& space, NvmeOpcode opcode, u64 offset, u64 length) {
  const u64 sectors = length / space.sector_bytes;
  CFS_CHECK(length % space.sector_bytes == 0 && sectors != 0 && sectors <= 0x10000);
  nvme_uring_cmd command = command_at(space, opcode, offset);
  command.cdw12 = static_cast<u32>(sectors - 1);
  return command;
}
}  // namespace

nvme_uring_cmd NvmeNamespace::read(u64 offset, u64 length) const {
  return transfer_command(*this, kNvmeRead, offset, length);
}

nvme_uring_cmd NvmeNamespace::write(u64 offset, u64 length, bool durable,
                                    std::optional<u16> placement) const {
  constexpr u32 kForceUnitAccess = 1u << 30, kPlacementDirective = 2u << 20;
  nvme_uring_cmd command = transfer_command(*this, kNvmeWrite, offset, length);
  if (durable) command.cdw12 |= kForceUnitAccess;
  if (placement) {
    command.cdw12 |= kPlacementDirective;
    command.cdw13 = u32{*placement} << 16;
  }
  return command;
}

nvme_uring_cmd NvmeNamespace::append(u64 zone_start, u64 length) const {
  return transfer_command(*this, kNvmeZoneAppend, zone_start, length);
}

nvme_uring_cmd NvmeNamespace::manage_zone(u64 zone_start, ZoneAction action) const {
  constexpr u32 kFinish = 2, kReset = 4;
  nvme_uring_cmd command = command_at(*this, kNvmeZoneManagementSend, zone_start);
  command.cdw13 = action == ZoneAction::finish ? kFinish : kReset;
  return command;
}

nvme_uring_cmd NvmeNamespace::deallocate(u64 offset, u64 length, MutableByteSpan data) const {
  constexpr u32 kDeallocate = 1u << 2;
  const struct {
    u32 attributes, sectors;  // unlike other counts, this one is not zero-based
    u64 first;
  } range{0, static_cast<u32>(length / sector_bytes), offset / sector_bytes};
  CFS_CHECK(offset % sector_bytes == 0 && data.size() >= sizeof range);
  std::ranges::fill(data, std::byte{0});
  std::memcpy(data.data(), &range, sizeof range);
  return {.opcode = kNvmeDatasetManagement, .nsid = id, .cdw11 = kDeallocate};
}

nvme_uring_cmd NvmeNamespace::placement_status(u64 length) const {
  constexpr u32 kHandleStatus = 1;
  return {.opcode = kNvmeIoManagementReceive,
          .nsid = id,
          .cdw10 = kHandleStatus,
          .cdw11 = static_cast<u32>(length / 4 - 1)};
}

PlacementHandles parse_placement_status(ByteSpan status) {
  constexpr std::size_t kCountAt = 14, kHeaderBytes = 16, kDescriptorBytes = 32;
  if (status.size() < kHeaderBytes) return {};
  const auto field = [status](std::size_t at) {
    u16 value = 0;
    std::memcpy(&value, &status[at], sizeof value);
    return value;
  };
  const std::size_t end = std::min(status.size(), kHeaderBytes + field(kCountAt) * kDescriptorBytes);
  PlacementHandles handles;
  std::map<u16, std::size_t> position;
  for (std::size_t at = kHeaderBytes; at + kDescriptorBytes <= end; at += kDescriptorBytes) {
    const auto [handle, is_new] = position.try_emplace(field(at + 2), handles.size());
    if (is_new) handles.emplace_back();
    handles[handle->second].push_back(field(at));
  }
  return handles;
}

}  // namespace claudefs::runtime::detail
