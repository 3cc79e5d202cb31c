// The leader tasks of snapshots.
#pragma once

#include "meta/shard_service.h"
#include "meta/snapshots.h"
#include "runtime/sync.h"

namespace claudefs::meta::history {

// Cuts all shards at one moment, and records the outcome in the catalog. Runs on shard 0's leader.
runtime::Task<Result<void>> take_snapshot(ShardService* service, SnapshotRef ref);
// Ends a clone's use of its snapshot, if it is flattened.
runtime::Task<Result<void>> try_finish_clone(ShardService* service, VolumeId clone);

// In shard 0: runs those two and the schedules. `queued` tells of a new request.
runtime::Task<void> run_catalog(ShardService* service, ShardId shard, runtime::Condition* queued);
void add_snapshot_alerts(ShardService* service, std::vector<cluster::Alert>& alerts);
// In every shard: ends freezes whose coordinator is gone, purges dropped snapshots, and indexes links.
runtime::Task<void> maintain_shard(ShardService* service, ShardId shard,
                                   std::shared_ptr<runtime::Semaphore> batches);
// On a node. The batches of hundreds of shards together would stall its reactor for seconds.
inline constexpr std::size_t kConcurrentBatches = 2;

}  // namespace claudefs::meta::history
