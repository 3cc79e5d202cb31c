// The leader tasks of change feeds: expiry, and alerts about consumers.
#pragma once

#include "meta/shard_service.h"

namespace claudefs::meta::feed {

void add_tasks(ShardService& service);

}  // namespace claudefs::meta::feed
