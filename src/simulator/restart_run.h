// Restarts the servers of a large cluster one after the other, while many mounts work.
#pragma once

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::simulator {

struct RestartOptions {
  u64 seed = 1;
  u32 servers = 12;
  u32 clients = 24;
  u16 shards = 256;
  u32 restarts = 0;        // of so many servers; 0: of all
  u32 reactors = 4;        // of each process
  u32 pause_seconds = 30;  // between the rounds of a client, on average
};
struct RestartReport {
  double seconds = 0;        // for the restarts
  u64 rounds = 0;            // each appends to a file, syncs it, and looks at that of another client
  double longest_round = 0;  // seconds
  u64 renewals_judged = 0;
  u64 most_connections = 0;  // of one server, including those from other servers
};

// Errors: timed_out (something does not get ready), those of the clients' operations, and corrupt if a client
// has lost its session or seen old or wrong data, or a lease was renewed wrongly.
Result<RestartReport> run_rolling_restart(const RestartOptions& options);

}  // namespace claudefs::simulator
