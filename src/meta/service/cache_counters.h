// The part of the shard service that counts the requests and evictions of cache volumes.
#pragma once

#include "meta/cache_metrics.h"

namespace claudefs::meta {

class CacheCounterTable {
 public:
  // `service` comes from ShardService::create().
  static CacheCounters& of(ShardService& service, VolumeId volume);
  void count_found_files(SessionId session, const Buffer& request, const Buffer& reply);  // of FindFiles

 private:
  std::map<VolumeId, CacheCounters> by_volume_;
};

}  // namespace claudefs::meta
