// Seals open segments that nobody fills any more, from any of their journals.
#pragma once

#include "cluster/alert.h"
#include "data/detail/background/background.h"

namespace claudefs::data {

class Sealer {
 public:
  explicit Sealer(Background& background)
      : background_(background), permits_(background.semaphores.get("seal", 8)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  void add_alerts(std::vector<cluster::Alert>& alerts) const;

 private:
  using Times = std::map<SegmentId, runtime::Instant>;
  // `seen`: the open segments, with the time since when this leader knows each. `at_once`: all are due.
  std::vector<SegmentRecord> due(ShardId shard, const Times& retry, Times& seen, bool at_once) const;
  runtime::Task<bool> seal(SegmentRecord record);
  runtime::Task<bool> forget_empty(SegmentRecord record);
  runtime::Task<void> drop_journals(SegmentRecord record);

  void note_damaged(SegmentId segment);

  Background& background_;
  Times damaged_;  // no journal had all of these at their last attempt; until when that counts
  runtime::Instant alert_until_{};
  runtime::SharedSemaphore permits_;
};

}  // namespace claudefs::data
