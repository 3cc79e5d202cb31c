// The feeds and their consumers, in shard 0.
#pragma once

#include "meta/context.h"
#include "meta/feed.h"

namespace claudefs::meta::feed {

std::vector<Feed> all_feeds(const ReadContext& state);
bool is_in_catalog(const ReadContext& state, VolumeId volume);

}  // namespace claudefs::meta::feed
