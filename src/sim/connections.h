// For tests that count connections.
#pragma once

#include "sim/node.h"

namespace claudefs::sim {

// Those of which an end still exists.
u64 connections_between(Node& one, const Node& other);

}  // namespace claudefs::sim
