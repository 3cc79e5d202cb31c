// Metrics of the cluster as a whole, which the management gateway exports.
#pragma once

#include "admin/metrics.h"
#include "app/manage.h"
#include "manage/cluster_monitor.h"

namespace claudefs::app {

void collect_cluster(const ClusterView& view, admin::MetricSet& set);

}  // namespace claudefs::app
