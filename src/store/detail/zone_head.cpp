#include "store/detail/zone_head.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "store/detail/blocks.h"
#include "store/detail/device_head.h"
#include "store/detail/superblock_format.h"
#include "store/detail/zone_format.h"

namespace claudefs::store::detail {
namespace {
using runtime::Task;

// Releases that know no zones must take the device for somebody else's.
constexpr std::string_view kZonedMagic = "CFSZONE1";
constexpr u64 kMinZones = 8, kMinZoneBytes = 16_MiB;

Task<Result<Superblock>> read_zone_copy(runtime::File& file, runtime::Zone zone) {
  Buffer block = aligned_zeros(kShardBlock);
  if (zone.written != 0) co_await file.read_at(zone.start, block.mutable_span());
  if (!block.text().starts_with(kZonedMagic))
    co_return fail(Errc::corrupt, "a copy of the superblock is missing");
  co_return parse_padded_superblock(block.span().subspan(kZonedMagic.size()));
}
}  // namespace

Task<Result<std::optional<Superblock>>> look_at_zones(runtime::File& file, std::string path) {
  co_await file.flush_and_drop_cache();
  const std::vector<runtime::Zone> zones = co_await as_zoned(file)->zones();
  const auto is_small = [](const runtime::Zone& zone) {
    return zone.writable && zone.capacity < kMinZoneBytes;
  };
  if (zones.size() < kMinZones || std::ranges::any_of(zones, is_small))
    co_return fail(Errc::no_space, fmt::format("{}: a zoned device needs at least {} zones of {} MiB", path,
                                               kMinZones, kMinZoneBytes >> 20));
  std::optional<Error> unreadable;
  for (u32 copy = 0; copy < kSuperblockZones; ++copy) {
    const Result<Superblock> found = co_await read_zone_copy(file, zones[copy]).result();
    if (found) co_return std::optional(*found);
    if (found.error().code != Errc::corrupt) unreadable = found.error();
  }
  if (unreadable) co_return fail(unreadable->code, path + ": " + unreadable->text);
  if (std::ranges::none_of(zones,
                           [](const runtime::Zone& zone) { return zone.writable && zone.written != 0; }))
    co_return std::optional<Superblock>();
  Buffer head = aligned_zeros(kGroupsAt);
  co_await file.read_at(0, head.mutable_span());
  const std::string what =
      head.text().starts_with(kZonedMagic) ? "a damaged superblock" : name_of_content(head);
  co_return fail(Errc::invalid_argument, fmt::format("{0} carries {1}, and will not be formatted. If nothing "
                                                     "on it is needed any more: `blkzone reset {0}`",
                                                     path, what.empty() ? "data in some zones" : what));
}

Task<Result<void>> write_zone_head(runtime::File& file, Superblock superblock) {
  runtime::BlockDevice& device = *as_zoned(file);
  std::vector<runtime::Zone> zones = co_await device.zones();
  zones.resize(kSuperblockZones);
  const Buffer bytes = encode_superblock(superblock);
  CFS_CHECK(kZonedMagic.size() + bytes.size() <= kShardBlock);
  Buffer block = aligned_zeros(kShardBlock);
  copy_bytes(bytes, copy_bytes(as_bytes(kZonedMagic), block.data()));
  // Never reset the only good copy.
  const bool has_first = (co_await read_zone_copy(file, zones[0]).result()).has_value();
  if (has_first && !CFS_MUTANT(store_zone_resets_only_superblock)) std::swap(zones[0], zones[1]);
  for (const runtime::Zone& zone : zones) {
    co_await device.manage_zone(zone.start, runtime::ZoneAction::reset);
    co_await device.append(zone.start, std::vector(1, block), runtime::Lifetime::metadata);
    co_await device.manage_zone(zone.start, runtime::ZoneAction::finish);
    co_await file.flush();
  }
  co_return Result<void>();
}

Task<Result<Superblock>> read_zone_head(runtime::File& file) {
  const std::vector<runtime::Zone> zones = co_await as_zoned(file)->zones();
  const Superblock first = co_await read_zone_copy(file, zones[0]);
  const Superblock second = co_await read_zone_copy(file, zones[1]);
  if (first != second) co_return fail(Errc::corrupt, "the copies of the superblock differ");
  co_return first;
}

}  // namespace claudefs::store::detail
