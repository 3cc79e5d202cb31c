// Which reactors of a node answer which request: docs/architecture/reactors.md#requests.
#pragma once

#include "meta/shard_service.h"
#include "node/node_reactors.h"

namespace claudefs::node {

// Sends ShardRequests that arrive on another reactor than their shard's, as those of older peers, to that
// one.
void route_shard_requests(NodeReactor& reactor);
// Lets the main reactor ask all others before it answers a request about the whole node. Call it when the
// main reactor has its handlers.
void gather_node_wide_calls(NodeReactor& main, meta::ShardService& shards);

}  // namespace claudefs::node
