// Asks the index about many chunks, with one question to each shard.
#pragma once

#include <map>
#include <vector>

#include "cluster/shard_call.h"
#include "data/operations.h"
#include "runtime/env.h"

namespace claudefs::data {

// Where each chunk lies, and what its stored form builds on. Chunks that the index lacks are left out.
using Places = std::map<codec::ChunkHash, ChunkPlace>;

runtime::Task<Result<Places>> find_places(runtime::Env* env, cluster::Router* router,
                                          std::vector<codec::ChunkHash> hashes);

}  // namespace claudefs::data
