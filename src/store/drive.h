// A drive's store belongs to one reactor, which allocates, writes, flushes, indexes and verifies its strips.
// The others use it through views: docs/architecture/strip-io.md.
#pragma once

#include "runtime/io_reactor.h"
#include "store/shard_store.h"

namespace claudefs::store {

// Runs on the owner, with its Env and its view of the index.
using OpenStore = std::function<runtime::Task<Result<std::unique_ptr<ShardStore>>>(runtime::Env&, Kv&)>;

// Opens a store on `owner`, and returns the view of the main reactor, which calls this. `index` is uncached
// (store/kv_uncached.h), and outlives all views. stop() on any view ends the store.
//
// A view looks strips up in the index itself. Its figures and status include each change that has returned,
// and follow the store's background work within half a second.
runtime::Task<Result<std::unique_ptr<ShardStore>>> open_drive(runtime::Env& env, runtime::IoReactor& owner,
                                                              Kv& index, OpenStore open);

}  // namespace claudefs::store
