// Settings of the data path that an upgraded cluster gets only when its operator chooses them. They are in
// the node map, and need level 4.
#pragma once

#include <chrono>
#include <optional>

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

// As a min_client_level: older clients are still refused, but nobody writes homed names. It is the only way
// to a lower level: the leader then goes on to 1 if the cluster is empty, and else back to the former level.
inline constexpr u32 kHomesPausedLevel = 3;
// A writer of homed names has a map of at most this age.
inline constexpr std::chrono::seconds kHomesConfirmedWithin{2};

// To the leader of shard 0. A field without a value stays as it is.
struct SetDataPath {
  static constexpr u16 kKind = 0x01ce;
  using Reply = Nothing;
  std::optional<u32> min_client_level;  // it falls only through kHomesPausedLevel
  std::optional<bool> strips_bypass_tls;
  static auto fields(auto& self) { return field_list(self.min_client_level, self.strips_bypass_tls); }
};

}  // namespace claudefs::meta
