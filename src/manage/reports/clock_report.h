// The differences between the nodes' clocks: a part of `claudefs status`.
#pragma once

#include <string>
#include <vector>

#include "cluster/membership.h"

namespace claudefs::manage {

// "2.0 days", "3.5 s", "12 ms"
std::string format_time_span(runtime::Duration time);
// Returns a line for each node whose clock differs from that of the others. If there are only two nodes and
// they differ, returns one line for both.
std::vector<std::string> clock_alerts(const cluster::ClusterMap& map);
// "agree to 3 ms"; empty if fewer than two nodes report their clocks.
std::string clocks_text(const cluster::ClusterMap& map);

}  // namespace claudefs::manage
