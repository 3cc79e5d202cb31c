#include "store/detail/zone_format.h"

#include "base/crc32c.h"
#include "store/detail/blocks.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {
namespace {
constexpr u32 kZoneRecordMagic = 0x525a4643;  // "CFZR"
constexpr std::size_t kZoneRecordHeader = 32, kZoneStripBytes = 20, kZoneRunBytes = 8;

u32 zone_record_checksum(ByteSpan record, u32 unit, const DeviceId& device) {
  std::array<std::byte, 4> number{};
  put_fixed<u32>(number, 0, unit);
  return crc32c(record.subspan(8), crc32c(number, crc32c(device)));
}
}  // namespace

void set_zone_record_checksum(MutableByteSpan record, u32 unit, const DeviceId& device) {
  put_fixed<u32>(record, 0, kZoneRecordMagic);
  put_fixed<u32>(record, 4, zone_record_checksum(record, unit, device));
}

Buffer encode_zone_record(const ZoneRecord& record, u32 unit, const DeviceId& device) {
  Buffer bytes = aligned_zeros(kUnitBytes);
  const MutableByteSpan out = bytes.mutable_span();
  put_fixed<u64>(out, 8, record.first_sequence);
  put_fixed<u64>(out, 16, record.last_sequence);
  put_fixed<u32>(out, 24, record.previous);
  put_fixed<u32>(out, 28, static_cast<u32>(record.strips.size()));
  std::size_t at = kZoneRecordHeader;
  for (const Strip& strip : record.strips) {
    CFS_CHECK(at + kZoneStripBytes + strip.runs.size() * kZoneRunBytes <= out.size());
    put_fixed<u64>(out, at, strip.info.key.segment.value);
    put_fixed<u32>(out, at + 8, strip.info.key.generation);
    put_fixed<u32>(out, at + 12, strip.info.length);
    put_fixed<u8>(out, at + 16, strip.info.key.index);
    put_fixed<u16>(out, at + 18, static_cast<u16>(strip.runs.size()));
    at += kZoneStripBytes;
    for (const Run& run : strip.runs) {
      put_fixed<u32>(out, at, run.start);
      put_fixed<u32>(out, at + 4, run.count);
      at += kZoneRunBytes;
    }
  }
  set_zone_record_checksum(out, unit, device);
  return bytes;
}

std::optional<ZoneRecord> parse_zone_record(ByteSpan in, u32 unit, u32 zone_start, const DeviceId& device) {
  if (in.size() != kUnitBytes || get_fixed<u32>(in, 0) != kZoneRecordMagic ||
      get_fixed<u32>(in, 4) != zone_record_checksum(in, unit, device))
    return std::nullopt;
  ZoneRecord record{get_fixed<u64>(in, 8), get_fixed<u64>(in, 16), get_fixed<u32>(in, 24)};
  if (record.previous >= unit) return std::nullopt;
  std::size_t at = kZoneRecordHeader;
  for (u32 left = get_fixed<u32>(in, 28); left-- > 0;) {
    if (at + kZoneStripBytes > in.size()) return std::nullopt;
    const ShardKey key{SegmentId{get_fixed<u64>(in, at)}, get_fixed<u8>(in, at + 16),
                       get_fixed<u32>(in, at + 8)};
    Strip strip{{key, get_fixed<u32>(in, at + 12)}, record.last_sequence - left};
    const std::size_t end = at + kZoneStripBytes + get_fixed<u16>(in, at + 18) * kZoneRunBytes;
    if (end > in.size() || strip.info.length > kShardBytesMax) return std::nullopt;
    u64 units = 0;
    for (at += kZoneStripBytes; at < end; at += kZoneRunBytes) {
      const Run run{get_fixed<u32>(in, at), get_fixed<u32>(in, at + 4)};
      if (run.count == 0 || run.start < zone_start || u64{run.start} + run.count > unit) return std::nullopt;
      strip.runs.push_back(run);
      units += run.count;
    }
    if (units != units_of_shard(strip.info.length)) return std::nullopt;
    record.strips.push_back(std::move(strip));
  }
  return record;
}

}  // namespace claudefs::store::detail
