// Nodes that go. See also meta/nodes.h. Kinds are on the wire: never renumber.
#pragma once

#include "meta/nodes.h"

namespace claudefs::meta {

// To the leader of shard 0: removes a node that never joined from the list, which frees its id. not_found;
// invalid_argument (it has been there, so data and metadata may lie on it)
struct RemoveNode {
  static constexpr u16 kKind = 0x01b2;
  using Reply = Nothing;
  NodeId id{};
  static auto fields(auto& self) { return field_list(self.id); }
};

// To the leader of shard 0: has all that the node holds moved to others. It takes nothing new meanwhile.
// not_found; invalid_argument (it never came, or the others are too few or have no room); unsupported (some
// nodes run an older release)
struct DrainNode {
  static constexpr u16 kKind = 0x01b4;
  using Reply = Nothing;
  NodeId id{};
  bool drain = true;   // false: it may be used again
  bool leave = false;  // it goes off the list once it is empty
  static auto fields(auto& self) { return field_list(self.id, self.drain, self.leave); }
};

// To the leader of shard 0: the node will be away for some time, and what it holds is not made anew
// meanwhile. DrainNode ends that. not_found; invalid_argument (something would be out of reach without it);
// unsupported (as above)
struct MaintainNode {
  static constexpr u16 kKind = 0x01b5;
  using Reply = Nothing;
  NodeId id{};
  u64 seconds = 0;
  static auto fields(auto& self) { return field_list(self.id, self.seconds); }
};

}  // namespace claudefs::meta
