// Brings segments back to flash: those that are read repeatedly, and those that users want.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "data/detail/repair/rebuilder.h"
#include "data/detail/tier/cold_store.h"
#include "data/detail/tier/evictor.h"

namespace claudefs::data {

class Warmer {
 public:
  Warmer(Background& background, const ColdStore& store, Rebuilder& rebuilder, Evictor& evictor)
      : background_(background), store_(store), rebuilder_(rebuilder), evictor_(evictor) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Returns false if there is no room for more.
  bool ask(ShardId shard, const WarmSegments& op);

 private:
  struct Promotion {
    SegmentRecord record;
    Layout layout;
    std::vector<NodeId> nodes;
  };
  double fill_limit(bool wanted) const;
  bool is_below(double limit, u64 unreported = 0) const;
  bool has_room(bool wanted) const { return is_below(fill_limit(wanted)); }
  bool must_wait_for_figures(bool wanted);
  std::optional<Promotion> plan(ShardId shard, SegmentId segment) const;
  runtime::Task<bool> promote(ShardId shard, SegmentId segment, bool wanted);  // if there is room
  runtime::Task<bool> warm(ShardId shard, SegmentId segment);                  // whether it is back
  runtime::Task<void> keep_wanted(ShardId shard);

  Background& background_;
  const ColdStore& store_;
  Rebuilder& rebuilder_;
  Evictor& evictor_;
  std::map<ShardId, std::map<SegmentId, bool>> asked_;      // whether it is wanted
  std::map<ShardId, std::set<SegmentId>> wanted_on_flash_;  // not kept yet
  // Raw bytes of this node's promotions that the cluster map may not show yet: running and recent ones.
  u64 unreported_bytes_ = 0;
  std::deque<std::pair<runtime::Instant, u64>> recent_;
};

}  // namespace claudefs::data
