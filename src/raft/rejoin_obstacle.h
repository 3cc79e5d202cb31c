// Why a node with a new or damaged log does not take part in its groups:
// docs/raft.md#recovery-from-lost-state.
#pragma once

#include <string>

#include "raft/host.h"

namespace claudefs::raft {

// Cause and fix, as the end of "it takes part once ...". Empty unless the node has waited for some seconds.
// Call it on the main reactor.
std::string rejoin_obstacle(Host& host);

}  // namespace claudefs::raft
