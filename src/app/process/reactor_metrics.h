// The load of each reactor, for the metrics of servers, mounts and gateways.
#pragma once

#include "admin/metrics.h"

namespace claudefs::app {

void collect_reactor_load(runtime::Env& main, admin::MetricSet& set);

}  // namespace claudefs::app
