// --transport and its companions, and what a process reports about RDMA: docs/tuning.md#rdma.
#pragma once

#include <map>

#include "admin/describe.h"
#include "admin/metrics.h"
#include "runtime/cpus.h"
#include "runtime/reactor.h"
#include "runtime/transport.h"

namespace claudefs::app {

// The flags that were given, by name. The others keep their defaults, or their values before a handover.
using TransportFlags = std::map<std::string, std::string>;

// The options that servers, mounts and gateways share.
struct NetworkFlags {
  bool kernel_tls = false;
  unsigned reactors = 0;  // 0: see default_reactors()
  TransportFlags transport;
  runtime::TransportOptions defaults;
  runtime::Pinning pinning;
  bool shares_cores = false;  // with the jobs of a client machine
};
Result<runtime::TransportOptions> parse_transport(const NetworkFlags& flags);

// Like run_on_reactor(), after pinning the process and starting kernel TLS and RDMA. `client` names this
// process in `claudefs status`, as "a mount". It is empty for a server.
Result<void> run_with_network(const NetworkFlags& flags, const std::string& client,
                              const std::function<runtime::Task<Result<void>>(runtime::Reactor&)>& work,
                              runtime::ReactorOptions options);

void describe_transport(runtime::Env& env, const std::string& address, admin::NodeDescription& node);
void collect_transport(runtime::Env& env, admin::MetricSet& set);  // also the load of the reactors

}  // namespace claudefs::app
