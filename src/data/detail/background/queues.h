// How a shard's leader reads the segment index (index/segment_index.h), and builds it after an upgrade.
#pragma once

#include "data/detail/background/background.h"
#include "data/detail/index/segment_index.h"

namespace claudefs::data {

// A shard's index, for one round of a task. Entries are hints: the task judges each record again.
class SegmentQueues {
 public:
  // Reads one row. Until the stored index is complete, it scans the table instead. Nothing: this node stops,
  // or does not have the shard.
  static runtime::Task<std::optional<SegmentQueues>> open(Background* background, ShardId shard);

  const SegmentIndexHead& head() const { return head_; }
  // Valid until the next suspension; nullptr if the shard has left this node.
  const meta::ReadContext* rows() const { return memory_ ? memory_.get() : state(); }
  const meta::ReadContext* state() const { return background_->state(shard_); }
  Background& background() const { return *background_; }

 private:
  SegmentQueues(Background* background, ShardId shard) : background_(background), shard_(shard) {}

  Background* background_;
  ShardId shard_;
  SegmentIndexHead head_;
  std::unique_ptr<MemorySegmentIndex> memory_;
};

// Reads the segments of a queue in pages, in the manner of SegmentWalk. The caller stops when it has enough.
class QueueWalk {
 public:
  // Ends before the key `end`, if one is given. `queues` must outlive it.
  QueueWalk(const SegmentQueues& queues, std::string prefix, std::string end = {})
      : queues_(queues), prefix_(std::move(prefix)), next_(prefix_), end_(std::move(end)) {}
  // While it returns true, SegmentQueues::state() is not null.
  runtime::Task<bool> next();
  bool failed() const { return failed_; }  // the node stops, or the shard has left it
  std::size_t rows_read() const { return rows_read_; }

  std::vector<SegmentRecord> segments;

 private:
  const SegmentQueues& queues_;
  const std::string prefix_;
  std::string next_;  // empty at the end
  const std::string end_;
  std::size_t rows_read_ = 0;
  bool failed_ = false;
};

// The number of segments that a task takes from a queue in one round.
inline constexpr std::size_t kSegmentsPerRound = 1024;

// Builds the stored index in small commands once the cluster's level allows it. A new leader resumes.
class SegmentIndexer {
 public:
  explicit SegmentIndexer(Background& background) : background_(background) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

 private:
  bool has_work(ShardId shard) const;

  Background& background_;
};

}  // namespace claudefs::data
