// Deletes what this node holds and nobody needs: journal copies of sealed segments, and shards of former
// layouts or of segments that are gone. So it catches up on what was missed while the node was away.
#pragma once

#include <map>
#include <set>

#include "data/detail/background/background.h"
#include "store/journal.h"
#include "store/shard_store.h"

namespace claudefs::data {

class Sweeper {
 public:
  Sweeper(Background& background, store::Journal& journal, store::ShardStore& shards)
      : background_(background), journal_(journal), shards_(shards) {}
  runtime::Task<void> sweep_journal();  // once
  // These two must not overlap.
  runtime::Task<void> sweep_shards();  // once: the suspects, and the next part of all strips
  runtime::Task<void> sweep_ranges();  // once: those that were added
  void add_ranges(const std::vector<store::SegmentIds>& ranges);

 private:
  runtime::Task<std::map<SegmentId, SegmentRecord>> records_of(std::set<SegmentId> segments);
  using Suspects = std::map<store::ShardKey, runtime::Instant>;  // since when
  runtime::Task<bool> sweep_batch(std::vector<store::ShardKey> keys, Suspects& suspects);
  runtime::Task<bool> sweep_range(store::SegmentIds range);
  void add_all_after_outage();

  Background& background_;
  store::Journal& journal_;
  store::ShardStore& shards_;
  Suspects suspects_;  // shards that the last sweep did not find in the table either
  std::optional<store::ShardKey> cursor_;
  std::map<SegmentId, SegmentId> ranges_;  // first and last; they do not overlap
  u64 outages_seen_ = 0;  // NodeWatch::returns(): to a node that was cut off, all others return
};

}  // namespace claudefs::data
