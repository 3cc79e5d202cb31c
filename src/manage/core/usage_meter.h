// Measures the space that volumes, groups and project directories use, for chargeback: docs/chargeback.md.
#pragma once

#include <functional>

#include "admin/clients.h"

namespace claudefs::manage {

// Charges the present usage for the time since the last measurement. Any number of callers may race.
// Errors: unsupported (below meta::kUsageLevel), and the router's.
runtime::Task<Result<void>> record_usage(admin::Cluster cluster);

// A server's task: does that every four hours while it `leads`. The environment has the cluster's clock.
runtime::Task<void> record_usage_periodically(admin::Cluster cluster, std::function<bool()> leads);

}  // namespace claudefs::manage
