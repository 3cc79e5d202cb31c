#include "node/shard_reports.h"

#include <algorithm>

namespace claudefs::node {

void ShardsStatus::add(const ShardsStatus& other) {
  if (led.empty() == other.led.empty())
    level = std::min(level, other.level);
  else if (led.empty())
    level = other.level;
  led.insert(other.led.begin(), other.led.end());
  last_stamp = std::max(last_stamp, other.last_stamp);
}

void ShardsReport::add(const ShardsReport& other) {
  for (const cluster::Alert& alert : other.alerts)
    if (std::ranges::count(alerts, alert.text, &cluster::Alert::text) == 0) alerts.push_back(alert);
  groups.insert(other.groups.begin(), other.groups.end());
  for (const auto& [volume, part] : other.caches) {
    meta::CacheMetrics& sum = caches[volume];
    sum.capacity = part.capacity;
    sum.usage.files += part.usage.files;
    sum.usage.bytes += part.usage.bytes;
    sum.counters.get_hits += part.counters.get_hits;
    sum.counters.get_misses += part.counters.get_misses;
    sum.counters.lookup_hits += part.counters.lookup_hits;
    sum.counters.lookup_misses += part.counters.lookup_misses;
    sum.counters.evictions += part.counters.evictions;
  }
  data.reclaimed_bytes += other.data.reclaimed_bytes;
  data.moved_bytes += other.data.moved_bytes;
  data.saved_bytes += other.data.saved_bytes;
  data.balanced_bytes += other.data.balanced_bytes;
  directories.splits += other.directories.splits;
  directories.merges += other.directories.merges;
}

}  // namespace claudefs::node
