// --transport and its companions, and what a process reports about RDMA: docs/rdma.md.
#pragma once

#include <map>

#include "admin/describe.h"
#include "admin/metrics.h"
#include "runtime/transport.h"

namespace claudefs::app {

// The flags that were given, by name. The others keep their defaults, or their values before a handover.
using TransportFlags = std::map<std::string, std::string>;
Result<runtime::TransportOptions> parse_transport(const TransportFlags& flags,
                                                  runtime::TransportOptions out = {});

void describe_transport(runtime::Env& env, const std::string& address, admin::NodeDescription& node);
void collect_transport(runtime::Env& env, admin::MetricSet& set);

}  // namespace claudefs::app
