// A session's id contains the volume that it is bound to, as it contains the squashing of root
// (meta/squash.h). So every shard knows the volume, and no request can claim another.
#pragma once

#include <string_view>

#include "base/ids.h"

namespace claudefs::meta {

// Marks the id of a cache volume. So every inode, session and segment tells whether it belongs to one, and no
// volume can become one later.
inline constexpr u32 kCacheVolumeBit = u32{1} << 22;
constexpr bool is_cache_volume(VolumeId volume) { return (volume.value & kCacheVolumeBit) != 0; }

// The most volumes that a cluster can ever make: their ids are not used twice.
inline constexpr u32 kVolumesMost = kCacheVolumeBit - 1;

// Bits 40 to 47 and 49 to 63; squash.h has bit 48. The counter of sessions uses the bits below.
constexpr u64 session_bits_of(VolumeId volume) {
  return u64{volume.value & 0xff} << 40 | u64{volume.value >> 8} << 49;
}
// 0: bound to no volume, as the sessions of servers and of administration are.
constexpr VolumeId volume_of(SessionId session) {
  return VolumeId{static_cast<u32>((session.value >> 40 & 0xff) | session.value >> 49 << 8)};
}

// The text of every `stale` reply to a session of a deleted volume. The client then stops using the volume.
inline constexpr std::string_view kVolumeDeletedText = "the volume of this session was deleted";

}  // namespace claudefs::meta
