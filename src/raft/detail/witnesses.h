// Decides whether several nodes that have lost their state may rejoin a group at once. docs/raft.md has the
// safety argument.
#pragma once

#include <map>
#include <vector>

#include "raft/types.h"

namespace claudefs::raft {

// `told` has the replies of the nodes other than `self`, and `amnesiacs` those of them that have lost state
// too. Returns the amnesiacs that `self` must wait for, because no intact voter need know what they have
// committed together. Empty: `self` may take newest_of(told) as its floor.
std::vector<NodeId> blocking_amnesiacs(const std::map<NodeId, Stand>& told,
                                       const std::vector<NodeId>& amnesiacs, NodeId self);

}  // namespace claudefs::raft
