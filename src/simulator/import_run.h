// Many clients mount at once and import the same Python packages, which one mount has unpacked. Counts their
// requests to each shard.
#pragma once

#include <vector>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::simulator {

struct ImportOptions {
  u32 servers = 3;
  u32 clients = 10;
  u16 shards = 256;
  u32 packages = 48;  // of 169 inodes each
};
struct ImportReport {
  u64 calls = 0;              // lookups, listings and reads of all clients
  std::vector<u64> requests;  // of all clients, by shard
  u64 shard_0_at_start = 0;   // those for the mount and a statfs
  u64 shards_at_start = 0;    // the same for all shards
  u64 all() const;
  u64 busiest() const;
  std::size_t shards_used() const;
};

// Errors: timed_out (the cluster or the workload does not get ready), corrupt (a wrong result), and those of
// the workload.
Result<ImportReport> measure_imports(const ImportOptions& options);

}  // namespace claudefs::simulator
