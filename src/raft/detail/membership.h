#pragma once

#include "raft/types.h"

namespace claudefs::raft {

// A configuration without voters is unknown, so it excludes nobody.
inline bool excludes(const Configuration& members, NodeId node) {
  return !members.voters.empty() && !members.is_member(node);
}

}  // namespace claudefs::raft
