#include "meta/cache_metrics.h"

#include <algorithm>

#include "meta/detail/cache_index.h"
#include "meta/service/cache_counters.h"
#include "meta/shard_service.h"

namespace claudefs::meta {

CacheCounters& CacheCounterTable::of(ShardService& service, VolumeId volume) {
  return dynamic_cast<CacheCounterTable&>(service).by_volume_[volume];
}

void CacheCounterTable::count_found_files(SessionId session, const Buffer& request, const Buffer& reply) {
  const auto op = wire::decode<FindFiles>(request);
  const auto found = wire::decode<FindFiles::Reply>(reply);
  if (!op || !found) return;
  const auto misses =
      static_cast<u64>(std::ranges::count(found->files, Errc::not_found, &FindFiles::File::result));
  CacheCounters& counters = by_volume_[volume_of(session)];
  (op->with_extents ? counters.get_misses : counters.lookup_misses) += misses;
  (op->with_extents ? counters.get_hits : counters.lookup_hits) += found->files.size() - misses;
}

std::map<VolumeId, CacheMetrics> cache_metrics(ShardService& service) {
  std::map<VolumeId, CacheMetrics> all;
  for (const ShardId shard : service.led()) {
    const ReadContext& state = service.machine(shard)->reader();
    for (const auto& [volume, policy] : cache_policies(state)) {
      const CacheUsage own = cache_usage(state, volume), sum = all[volume].usage;
      all[volume] = {policy.bytes,
                     {sum.files + own.files, sum.bytes + own.bytes},
                     CacheCounterTable::of(service, volume)};
    }
  }
  return all;
}

}  // namespace claudefs::meta
