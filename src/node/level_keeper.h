// Raises the cluster's level when all nodes run a release that reads a newer format. The order keeps every
// node from data that it cannot read:
//   1. All nodes that are up read the format, and have done so for a day, or the operator does not want to
//   wait.
//   2. Each writes it into its superblocks, and refuses older nodes from then on.
//   3. When all have it, shard 0 sets the level and tells the other shards.
// docs/architecture/nodes.md#mixed-versions.
#pragma once

#include <functional>
#include <memory>

#include "cluster/formats.h"
#include "meta/shard_service.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::node {

// Time to try a new release on all nodes, before the cluster uses what the older one does not read.
inline constexpr runtime::Duration kTimeToGoBack = std::chrono::hours(24);

class LevelKeeper {
 public:
  struct Parts {
    runtime::Env& env;
    meta::ShardService& service;
    std::function<cluster::ClusterMap()> map;
    // Writes the format into this node's superblocks.
    std::function<runtime::Task<Result<void>>(u32 format)> raise;
    u32 reads = 1;  // the newest format that this node reads
    runtime::Duration time_to_go_back = kTimeToGoBack;
    std::function<u32()> lowest_level = {};  // of the shards of this node
  };
  explicit LevelKeeper(Parts parts);

  // Every node follows the others. `is_first`: the cluster begins now, so nobody could go back to anything.
  void start(bool is_first);
  runtime::Task<void> stop();
  runtime::Task<void> lead(ShardId shard);              // a leader task
  runtime::Task<Result<Buffer>> finish(ShardId shard);  // meta::FinishUpgrade
  // What all shards of this node know.
  u32 level() const { return level_; }

 private:
  runtime::Task<void> follow();
  runtime::Task<Result<void>> lead_once(ShardId shard);
  bool is_due(const cluster::Formats& formats) const;

  Parts parts_;
  u32 level_ = 1;
  // Since when all nodes that are up have read `common_`.
  u32 common_ = 0;
  runtime::Instant common_since_{};
  bool is_first_ = false;
  bool asked_ = false;  // the operator does not want to wait
  u32 wanted_ = 1;      // the format that this node is to have, because it leads the switch
  runtime::Event stopped_;
  runtime::Scope scope_;
};

// Makes the service run the keeper's tasks. The service shares it.
void register_level_keeper(meta::ShardService& service, const std::shared_ptr<LevelKeeper>& keeper);

}  // namespace claudefs::node
