// Counts the network traffic of a cluster without faults, idle and under a small workload.
#pragma once

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::simulator {

struct ScaleOptions {
  u32 servers = 3;
  u32 clients = 10;
  u16 shards = 256;
  u32 files = 4;  // of each client
};
// A message is one write to a connection, which may carry several requests or replies.
struct ScaleReport {
  double idle_alone = 0;         // messages a second of the mean server, before any client has mounted
  double idle_with_clients = 0;  // the same with mounted clients that have done their work
  double busiest_idle = 0;       // of the busiest server, with those clients
  double per_file = 0;  // messages of all machines beyond those at rest, for a durable file of 64 KiB
};

// Errors: timed_out (the cluster or the workload does not get ready), and those of the workload.
Result<ScaleReport> measure_scale(const ScaleOptions& options);

}  // namespace claudefs::simulator
