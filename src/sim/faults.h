// Which faults a simulated world has, and how often. Rates are per million of the named operation.
#pragma once

#include <string>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::sim {

struct FaultOptions {
  // Network, for one direction. A slow segment takes a hundred times longer.
  runtime::Duration network_delay_min = std::chrono::microseconds(50);
  runtime::Duration network_delay_max = std::chrono::microseconds(500);
  u32 slow_segment = 0;       // of segments sent
  u32 segment_corrupted = 0;  // of segments sent: one bit arrives flipped
  u32 connection_reset = 0;   // of segments sent: both ends lose the connection and the data in flight
  u32 astray_connect = 0;     // of connects: another machine that listens at the same port answers
  u32 accept_error = 0;       // of accepts: the process has no descriptors left

  // Disk.
  runtime::Duration disk_delay_min = std::chrono::microseconds(20);
  runtime::Duration disk_delay_max = std::chrono::microseconds(400);
  u32 slow_io = 0;           // of reads, writes, flushes: a hundred times longer
  u32 hung_io = 0;           // of these: 1 to 30 s
  u32 misdirected_read = 0;  // of reads: returns what is some sectors further on
  u32 stale_read = 0;        // of reads: returns what the last flush left there
  u32 read_error = 0;        // of reads: io_error
  u32 write_error = 0;       // of writes: io_error; parts of the data may be written
  u32 flush_error = 0;  // of flushes: io_error; data written since the last flush may never become durable
  u32 bit_flip = 0;     // of reads: one bit of the range has flipped at rest, and stays flipped
  u64 disk_bytes = 64_GiB;       // writes beyond it fail with no_space
  u64 readable_bytes = ~u64{0};  // of each file; reads beyond them fail with io_error

  // At a crash, each unflushed write is lost, or torn at 512-byte atoms, at these rates and independently of
  // the others. Unsynced directory operations are lost from a random point on.
  u32 crash_loses_write = 500'000;
  u32 crash_tears_write = 200'000;
  u32 crash_loses_directory_operation = 300'000;

  // Wall clocks differ from the world's by at most this. The difference is fixed when a node is made.
  runtime::Duration clock_skew_max{0};
  // Monotonic and wall clocks run faster or slower than the world's by at most so many millionths. This is
  // also fixed when a node is made.
  u32 clock_drift_max = 0;

  std::string to_string() const;  // for the log line of a failing seed
};

// Each kind of fault is on or off by the toss of a coin (as in swarm testing). Its rate is log-uniform from 1
// to 16384 per million. The same seed gives the same options.
FaultOptions draw_faults(u64 seed);

}  // namespace claudefs::sim
