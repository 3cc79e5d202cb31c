// Runs a node: starts the modules in their order and stops when told to.
#pragma once

#include <functional>
#include <string>

#include "app/process/metrics_page.h"
#include "app/process/options_again.h"
#include "app/server/event_service.h"
#include "app/server/operator_key.h"
#include "cluster/spec.h"
#include "runtime/reactor.h"
#include "store/devices.h"

namespace claudefs::app {

struct ServerOptions {
  cluster::ClusterSpec spec;
  std::string cluster_file;  // from which `spec` was read; empty if it is in the data directory
  NodeId node{};
  store::DeviceDirectories directories;
  OperatorKey key;
  AlertOptions alerts;
  std::string index_directory;    // "": beside the metadata
  std::string store_credentials;  // a file with an AWS profile; "": use the cluster's
  std::string listen;             // "": the node's address in the cluster file
  std::vector<std::string> extra_addresses;
  MetricsOptions metrics;    // address "": the node's own port plus 1000
  u64 size_bytes = 0;        // limit for the data directory; 0: the size of its disk
  u64 fast_bytes = 0;        // limit for the fast directory, likewise
  u64 cache_bytes = 0;       // for metadata; 0: by the hardware
  u64 repair_rate = 0;       // bytes a second beside clients; 0: by the node's capacity
  unsigned scrub_days = 14;  // interval between the starts of two scrubs of all data
  // How long stored chunks must be unchanged before the second tier of data reduction processes them.
  unsigned reduce_minutes = 60;
  std::string log_level = "info";
  std::function<void()> on_ready;
  // For a server that takes over changes while it runs: what all options say, and what they say now.
  OptionTexts texts;
  std::function<Result<ServerOptions>()> read_again;
};
// Also for a node that was started without one, and keeps its own.
std::string cluster_file_of(const ServerOptions& options);
runtime::Duration scrub_every(const ServerOptions& options);
runtime::Duration reduce_after(const ServerOptions& options);

// Runs a node on `reactor` until SIGTERM or SIGINT, or until it is removed from the cluster. Errors name the
// directory, address or file.
runtime::Task<Result<void>> serve(runtime::Reactor& reactor, ServerOptions options);

// For a stopped node: node/log_damage.h.
runtime::Task<Result<void>> accept_data_loss(runtime::Reactor& reactor, ServerOptions options);

}  // namespace claudefs::app
