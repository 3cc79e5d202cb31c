// Where content lies now: on flash, or only in the object store (docs/architecture/tier.md).
#pragma once

#include <map>
#include <vector>

#include "cluster/shard_call.h"
#include "codec/chunk_hash.h"
#include "meta/hlc.h"
#include "runtime/env.h"

namespace claudefs::data {

struct Residence {
  u64 on_flash = 0;                    // bytes of the content
  u64 only_stored = 0;                 // those that have to come from the object store, at least in part
  std::vector<SegmentId> flash, away;  // segments that it needs
};
// Chunks, and how many bytes of the content each stands for. Leaves out what the index does not know: it was
// overwritten meanwhile. Errors: the router's.
runtime::Task<Result<Residence>> find_residence(runtime::Env& env, cluster::Router& router,
                                                std::map<codec::ChunkHash, u64> chunks);

// Asks the leaders to bring segments back to flash, which takes a while. Others that nobody wants there make
// room. Returns false if there is none all the same.
runtime::Task<Result<bool>> warm_segments(runtime::Env& env, cluster::Router& router,
                                          std::vector<SegmentId> segments);
// The same for all that a user wants. What is on flash already then stays there as long as the rest.
runtime::Task<Result<bool>> warm_content(runtime::Env* env, cluster::Router* router, Residence content);
// Keeps segments on flash until then, unless they are away.
runtime::Task<Result<void>> keep_segments(runtime::Env& env, cluster::Router& router,
                                          std::vector<SegmentId> segments, meta::Hlc until);

}  // namespace claudefs::data
