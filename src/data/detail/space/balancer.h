// Moves shards of sealed segments from fuller nodes to emptier ones, as after a node was added.
#pragma once

#include <map>

#include "data/detail/background/queues.h"
#include "data/detail/repair/rebuilder.h"
#include "data/detail/space/move_targets.h"

namespace claudefs::data {

class Balancer {
 public:
  Balancer(Background& background, Rebuilder& rebuilder, double tolerance)
      : background_(background),
        rebuilder_(rebuilder),
        tolerance_(tolerance),
        permits_(background.semaphores.get("balance", background.budget.moves)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Adds what it knows about a shard that this node leads.
  void summarize(ShardId shard, StorageSummaryReply& reply);
  u64 moved_bytes() const { return moved_; }  // by this node since it started

 private:
  struct Move {
    SegmentRecord record;
    std::size_t index = 0;  // of the shard that moves
    NodeId to{};
    u64 bytes = 0;
  };
  struct LedShard {
    explicit LedShard(runtime::Env& env) : rate(env) {}
    u64 waiting_bytes = 0;
    RateMeter rate;
  };
  BalancePlan plan() const;
  runtime::Task<std::vector<Move>> choose(ShardId shard);
  const Copysets& ring_copysets();
  runtime::Task<void> choose_in(const SegmentQueues& queues, const PlacementGroups& groups,
                                const MoveTargets& targets, BalancePlan& part, std::vector<Move>& out);
  void choose_from(const std::vector<SegmentRecord>& records, const MoveTargets& targets, BalancePlan& part,
                   std::vector<Move>& out);
  runtime::Task<bool> perform(ShardId shard, Move move, Replacement replacement);

  Background& background_;
  Rebuilder& rebuilder_;
  const double tolerance_;
  runtime::SharedSemaphore permits_;  // over all shards of this node
  std::map<ShardId, LedShard> led_;
  Copysets ring_;
  runtime::Instant ring_valid_until_{};
  u64 moved_ = 0;
};

}  // namespace claudefs::data
