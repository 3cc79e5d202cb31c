// A ShardStore reads its index on the reactor. These let a worker read the cold rows first, so that the calls
// that follow find them cached: docs/decisions/0002-kv-on-the-reactor.md.
#pragma once

#include "store/shard_store.h"

namespace claudefs::store {

// Before any call that names these keys.
runtime::Task<void> warm_strip_rows(runtime::Env& env, const ShardStore& store, std::vector<ShardKey> keys);
// Before ShardStore::list() with these arguments.
runtime::Task<void> warm_strip_list(runtime::Env& env, const ShardStore& store, std::optional<ShardKey> after,
                                    std::size_t count);
// Before the disk's own reactor reads the pieces that start in the `count` units from each of `starts`.
runtime::Task<void> warm_strip_units(runtime::Env& env, std::shared_ptr<SharedStrips> disk,
                                     std::vector<u32> starts, u32 count);

}  // namespace claudefs::store
