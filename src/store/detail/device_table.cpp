#include "store/detail/device_table.h"

#include <algorithm>

#include "base/check.h"
#include "base/crc32c.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {
namespace {
constexpr u8 kPiece = 1;

u32 checksum_of(ByteSpan entry, u32 unit, const DeviceId& device) {
  std::array<std::byte, 4> number{};
  put_fixed<u32>(number, 0, unit);
  return crc32c(entry.subspan(4), crc32c(number, crc32c(device)));
}
}  // namespace

u32 units_on(u64 bytes) {
  if (bytes <= kGroupsAt) return 0;
  const u64 groups = (bytes - kGroupsAt) / kGroupBytes;
  const u64 rest = (bytes - kGroupsAt) % kGroupBytes;
  const u64 units = groups * kUnitsPerGroup + (rest - std::min(rest, kTableBytes)) / kUnitBytes;
  return static_cast<u32>(std::min<u64>(units, ~u32{0}));
}

void encode_entry(MutableByteSpan out, const Piece& piece, const DeviceId& device) {
  CFS_CHECK(out.size() == kEntryBytes && piece.count <= 0xffff && piece.before <= 0xffff);
  put_fixed<u32>(out, 4, piece.shard.length);
  put_fixed<u64>(out, 8, piece.shard.key.segment.value);
  put_fixed<u32>(out, 16, piece.shard.key.generation);
  put_fixed<u8>(out, 20, piece.shard.key.index);
  put_fixed<u8>(out, 21, kPiece);
  put_fixed<u16>(out, 22, static_cast<u16>(piece.count));
  put_fixed<u16>(out, 24, static_cast<u16>(piece.before));
  put_fixed<u32>(out, 26, static_cast<u32>(piece.sequence));
  put_fixed<u16>(out, 30, static_cast<u16>(piece.sequence >> 32));
  put_fixed<u32>(out, 0, checksum_of(out, piece.start, device));
}

std::optional<Piece> parse_entry(ByteSpan in, u32 unit, const DeviceId& device) {
  const std::optional<Piece> piece = parse_unverified_entry(in, unit);
  return piece && get_fixed<u32>(in, 0) == checksum_of(in, unit, device) ? piece : std::nullopt;
}

std::optional<Piece> parse_unverified_entry(ByteSpan in, u32 unit) {
  if (in.size() != kEntryBytes || get_fixed<u8>(in, 21) != kPiece) return std::nullopt;
  Piece out;
  out.shard.length = get_fixed<u32>(in, 4);
  out.shard.key = {SegmentId{get_fixed<u64>(in, 8)}, get_fixed<u8>(in, 20), get_fixed<u32>(in, 16)};
  out.start = unit;
  out.count = get_fixed<u16>(in, 22);
  out.before = get_fixed<u16>(in, 24);
  out.sequence = get_fixed<u32>(in, 26) | u64{get_fixed<u16>(in, 30)} << 32;
  const bool good = out.shard.length <= kShardBytesMax && out.count != 0 &&
                    out.before + out.count <= units_of_shard(out.shard.length) &&
                    unit % kUnitsPerGroup + out.count <= kUnitsPerGroup;
  if (!good) return std::nullopt;
  return out;
}

}  // namespace claudefs::store::detail
