// The metrics of a mount for Prometheus.
#pragma once

#include "access/fuse/session.h"
#include "admin/metrics.h"
#include "client/cluster_mount.h"
#include "data/disk_cache.h"

namespace claudefs::app {

void collect_client(client::ClusterMount& client, const access::fuse::SessionStats& fuse,
                    const std::optional<data::DiskCacheStats>& disk_cache, admin::MetricSet& set);

}  // namespace claudefs::app
