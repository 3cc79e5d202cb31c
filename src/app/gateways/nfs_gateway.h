// The process that serves NFS: a client of the cluster that gives its files to others. docs/nfs.md
#pragma once

#include <string>

#include "app/process/metrics_page.h"
#include "cluster/spec.h"
#include "runtime/reactor.h"

namespace claudefs::app {

struct NfsOptions {
  cluster::ClusterSpec spec;
  std::string listen;   // HOST:PORT
  std::string address;  // HOST:PORT that clients of other gateways use; empty: found out
  std::string ports;    // HOST:PORT of the port mapper; "off": none
  std::string state;    // a file with the clients that have locks by NFS 3; empty: none
  std::string keytab;   // of our Kerberos services; empty: the system's
  bool pnfs = true;
  MetricsOptions metrics;
  u64 cache_bytes = 0;  // of content that was read
  u64 dirty_bytes = 0;  // of content that is not committed
};

// Serves until SIGTERM or SIGINT. Errors name the address.
runtime::Task<Result<void>> serve_nfs(runtime::Reactor& reactor, NfsOptions options);

}  // namespace claudefs::app
