// The cluster's level: the format of stored data that every node reads, and that all their directories have
// (store/superblock.h). What came with a later format may be proposed and stored from then on: ask
// `level_of(context) >= 2`. Shard 0 decides it and tells every shard. docs/architecture/nodes.md. Kinds are
// on the wire: never renumber.
#pragma once

#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

class ReadContext;

// Proposed by shard 0's leader when all nodes know this command. A level never falls.
struct SetLevel {
  static constexpr u16 kKind = 0x0154;
  using Reply = Nothing;
  u32 level = 1;
  bool new_cluster = false;  // its volume `default` gets what new volumes have
  static auto fields(auto& self) { return field_list(self.level, self.new_cluster); }
};
struct TellLevel {  // from shard 0 to every other shard
  static constexpr u16 kKind = 0x0155;
  using Reply = Nothing;
  u32 level = 1;
  static auto fields(auto& self) { return field_list(self.level); }
};

// To the leader of shard 0: begins the switch to the newest level now, unless nodes are in the way.
struct FinishUpgrade {
  static constexpr u16 kKind = 0x01b3;
  struct Reply {
    u32 level = 1;              // to which the cluster switches
    std::vector<NodeId> older;  // nodes whose release is too old
    std::vector<NodeId> away;   // nodes that do not answer
    static auto fields(auto& self) { return field_list(self.level, self.older, self.away); }
  };
  static auto fields(auto&) { return field_list(); }
};

// The answer to a command that needs a higher level.
inline constexpr const char* kNeedsLevel =
    "the cluster's upgrade is not finished, or the cluster is new and its nodes are still coming: "
    "`claudefs cluster upgrade` says what it waits for";

// As far as this shard knows. Commands and leaders ask the shard that they work on.
u32 level_of(const ReadContext& context);

}  // namespace claudefs::meta
