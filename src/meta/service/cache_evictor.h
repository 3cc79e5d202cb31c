// Keeps cache volumes within their size and TTL: docs/architecture/cache-volumes.md.
#pragma once

#include "meta/shard_service.h"

namespace claudefs::meta {

void register_cache_evictor(ShardService& service);

}  // namespace claudefs::meta
