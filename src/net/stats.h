// Counters of one Server or Client since it was made, for metrics. They only grow, except for gauges.
#pragma once

#include "base/ids.h"

namespace claudefs::net {

struct Stats {
  u64 frames_sent = 0;
  u64 frames_received = 0;
  u64 bytes_sent = 0;  // on the wire, headers included
  u64 bytes_received = 0;
  u64 writes = 0;  // batches given to streams
  u64 reads = 0;
  u64 calls_made = 0;
  u64 calls_timed_out = 0;
  u64 calls_lost = 0;     // calls whose connection was lost
  u64 calls_served = 0;   // handlers started
  u64 calls_refused = 0;  // because of a limit
  u64 connections_made = 0;
  u64 connections_refused = 0;  // the hello failed
  u64 dials_failed = 0;
  u64 bulk_bytes = 0;        // sent or received on bulk connections
  u64 bypassed_bytes = 0;    // of payloads that were sent or received outside TLS
  u64 connections_open = 0;  // gauge
};

}  // namespace claudefs::net
