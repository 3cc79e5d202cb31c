// Goal: a commit record with a valid checksum cannot make its parser read out of bounds, or name units
// outside its zone.
#include <algorithm>
#include <cstdint>

#include "store/detail/zone_format.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  using namespace claudefs::store::detail;
  constexpr u32 kStart = 16, kUnit = 100'000;
  Buffer bytes = Buffer::zeros(kUnitBytes);
  copy_bytes({reinterpret_cast<const std::byte*>(data), std::min(size, bytes.size())}, bytes.data());
  set_zone_record_checksum(bytes.mutable_span(), kUnit, {});
  const auto record = parse_zone_record(bytes, kUnit, kStart, {});
  if (!record) return 0;
  for (const Strip& strip : record->strips)
    for (const Run& run : strip.runs) CFS_CHECK(run.start >= kStart && run.start + run.count <= kUnit);
  CFS_CHECK(parse_zone_record(encode_zone_record(*record, kUnit, {}), kUnit, kStart, {}).has_value());
  return 0;
}
