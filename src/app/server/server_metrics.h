// The metrics of a server for Prometheus.
#pragma once

#include "admin/metrics.h"
#include "node/node.h"

namespace claudefs::app {

void collect_server(node::Node& node, admin::MetricSet& set);
void collect_disk_bytes(const runtime::Disk& disk, admin::MetricSet& set);

}  // namespace claudefs::app
