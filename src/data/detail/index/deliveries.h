// Waits for the messages between shards, so that the index and the segment table agree with the files.
#pragma once

#include <vector>

#include "cluster/shard_call.h"
#include "data/operations.h"
#include "runtime/env.h"

namespace claudefs::data {

// A moment of every shard: each later command of shard i has a stamp above element i.
using ShardStamps = std::vector<Hlc>;
runtime::Task<Result<ShardStamps>> stamp_shards(runtime::Env& env, cluster::Router& router);
// Returns when all messages that were emitted up to these moments have been applied. Errors: timed_out.
runtime::Task<Result<void>> await_deliveries(runtime::Env& env, cluster::Router& router, ShardStamps until,
                                             runtime::Duration limit);

}  // namespace claudefs::data
