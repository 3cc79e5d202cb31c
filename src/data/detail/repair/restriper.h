// Rewrites long segments in the wider layout that a grown cluster allows:
// docs/architecture/background.md#restripe.
#pragma once

#include <functional>
#include <span>

#include "data/detail/background/queues.h"
#include "data/detail/repair/rebuilder.h"

namespace claudefs::data {

// For one shard, while this node leads it.
class Restriper {
 public:
  // It pauses while `is_repairing` returns true.
  Restriper(Background& background, Rebuilder& rebuilder, ShardId shard, std::function<bool()> is_repairing);
  runtime::Task<void> run();  // until destroyed or stopping
  void set_sums(StripeClasses sums) { sums_ = std::move(sums); }
  void summarize(const LayoutPolicy& layouts, StorageSummaryReply& reply);

 private:
  bool may_work() const;
  runtime::Task<std::vector<SegmentId>> choose();
  runtime::Task<void> work_off(std::span<const SegmentId>* left);
  runtime::Task<bool> rewrite(SegmentId segment);

  Background& background_;
  Rebuilder& rebuilder_;
  const ShardId shard_;
  const std::function<bool()> is_repairing_;
  const std::size_t at_once_;
  runtime::SharedSemaphore permits_;  // over all shards of this node
  StripeClasses sums_;
  RetryTimes<SegmentId> retry_;
  RateMeter rate_{background_.env};
};

}  // namespace claudefs::data
