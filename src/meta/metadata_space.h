// How a node whose metadata device is short of space tells the leaders of its shards:
// docs/architecture/nodes.md#a-full-metadata-device. Kinds are on the wire: never renumber.
#pragma once

#include "base/fields.h"
#include "base/ids.h"
#include "meta/levels.h"

namespace claudefs::meta {

inline constexpr u64 kAnyGrowthRate = ~u64{0};

// Sent every second. The leader keeps it in memory for a few seconds; it is not replicated.
struct LimitGrowth {
  static constexpr u16 kKind = 0x0422;
  struct Reply {
    bool is_growing = false;  // requests have lately added to the shard
    bool is_delaying = false;
    bool is_refusing = false;
    static auto fields(auto& self) { return field_list(self.is_growing, self.is_delaying, self.is_refusing); }
  };
  NodeId node{};
  u64 rate = 0;  // bytes a second that this shard may add there; 0: the device is full
  // Then it counts only if the shard has no majority without such nodes, as if their disks had failed.
  bool is_filled_by_others = false;
  static auto fields(auto& self) { return field_list(self.node, self.rate, self.is_filled_by_others); }
};

}  // namespace claudefs::meta
