// A node's share of the metrics of cache volumes.
#pragma once

#include <map>

#include "meta/cache.h"

namespace claudefs::meta {

class ShardService;

struct CacheCounters {
  u64 get_hits = 0, get_misses = 0, lookup_hits = 0, lookup_misses = 0, evictions = 0;
};

struct CacheMetrics {
  u64 capacity = 0;
  CacheUsage usage;  // of the shards that this node leads
  CacheCounters counters;
};
std::map<VolumeId, CacheMetrics> cache_metrics(ShardService& service);

}  // namespace claudefs::meta
