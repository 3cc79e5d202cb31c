// Goal: no bytes in the tables of a raw device can make two shards share a unit or place a shard outside of
// the device, and written tables have the same meaning as the ones that were read.
#include <algorithm>
#include <cstdint>

#include "base/check.h"
#include "base/crc32c.h"
#include "store/detail/device_head.h"
#include "store/detail/device_map.h"
#include "store/detail/fixed.h"
#include "store/memory_kv.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  using namespace claudefs::store;
  using namespace claudefs::store::detail;
  const ByteSpan bytes(reinterpret_cast<const std::byte*>(data), size);
  (void)name_of_content(bytes);
  constexpr u32 kUnits = 3 * kUnitsPerPage;
  const DeviceId device{std::byte{1}};
  std::vector<Piece> found;
  // In the input, the entry's unit comes before each entry. The checksum is corrected.
  for (std::size_t at = 0; at + 1 + kEntryBytes <= size; at += 1 + kEntryBytes) {
    const u32 unit = get_fixed<u8>(bytes, at);
    std::vector<std::byte> entry(bytes.begin() + static_cast<std::ptrdiff_t>(at) + 1,
                                 bytes.begin() + static_cast<std::ptrdiff_t>(at) + 1 + kEntryBytes);
    CFS_CHECK(!parse_entry(entry, unit, device) || get_fixed<u32>(entry, 0) != 0);
    std::array<std::byte, 4> number{};
    put_fixed<u32>(number, 0, unit);
    put_fixed<u32>(entry, 0, crc32c(ByteSpan(entry).subspan(4), crc32c(number, crc32c(device))));
    const std::optional<Piece> piece = parse_entry(entry, unit, device);
    if (piece && piece->start + piece->count <= kUnits) found.push_back(*piece);
  }
  MemoryKv kv;
  StripIndex index(kv, device);
  DeviceMap map(index, device);
  FreeUnits free;
  // The second start finds an index of other entries.
  for (const std::size_t skipped : {found.size() / 2, std::size_t{0}}) {
    std::vector<Piece> table(found.begin() + static_cast<std::ptrdiff_t>(skipped), found.end());
    std::ranges::sort(table, {}, &Piece::start);
    table.erase(std::ranges::unique(table, {}, &Piece::start).begin(), table.end());
    free = FreeUnits();
    Pages dirty;
    for (const Run& run : map.check_group({0, kUnits}, table, true)) free.add(run);
    for (const Run& run : map.resolve(dirty)) free.add(run);
  }
  u64 held = 0;
  for (const ShardInfo& info : index.list({}, SIZE_MAX)) {
    u32 units = 0;
    for (const Piece& piece : index.find(info.key)->pieces()) {
      CFS_CHECK(piece.before == units && piece.shard.key == info.key);
      units += piece.count;
    }
    CFS_CHECK(units == units_of_shard(info.length));
    held += units;
  }
  CFS_CHECK(held + free.count() == kUnits);
  // The tables that are written anew must contain the same pieces.
  std::vector<Piece> again;
  for (u32 page = 0; page < kUnits / kUnitsPerPage; ++page) {
    const Buffer written = map.page(page);
    for (u32 i = 0; i < kUnitsPerPage; ++i)
      if (const auto piece = parse_entry(written.span().subspan(u64{i} * kEntryBytes, kEntryBytes),
                                         page * kUnitsPerPage + i, device))
        again.push_back(*piece);
  }
  MemoryKv empty;
  StripIndex rebuilt(empty, device);
  DeviceMap second(rebuilt, device);
  Pages dirty;
  second.check_group({0, kUnits}, again, true);
  CFS_CHECK(second.resolve(dirty).empty() && dirty.empty() &&
            rebuilt.pieces(0, kUnits) == index.pieces(0, kUnits));
  return 0;
}
