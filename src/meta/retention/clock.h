// A shard's retention clock counts the time for which the shard has had a leader. It follows the leaders'
// monotonic clocks, so setting a wall clock cannot advance it: docs/decisions/0041-retention.md.
#pragma once

#include "meta/shard_machine.h"

namespace claudefs::meta {
class NamespaceService;
}

namespace claudefs::meta::retention {

class Clocks {
 public:
  // Call it after a barrier, so that the leader has applied all that earlier leaders committed.
  u64 read(const ShardMachine& machine, runtime::Instant now);

 private:
  struct Start {
    Term term{};
    u64 clock_ms = 0;
    runtime::Instant at;
  };
  std::map<ShardId, Start> started_;
};

// The leader's task: stores the clock now and then, ends periods, and applies volumes' defaults. It sleeps
// while the shard has neither a period nor a file that waits for one.
runtime::Task<void> run_clock(NamespaceService* leader, ShardId shard);

}  // namespace claudefs::meta::retention
