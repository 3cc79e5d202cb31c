// Brings segments back to flash: those that are read repeatedly, and those that users want.
#pragma once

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
  bool has_room(bool wanted) const;
  runtime::Task<bool> warm(ShardId shard, SegmentId segment);  // whether it is back
  runtime::Task<void> keep_wanted(ShardId shard);

  Background& background_;
  const ColdStore& store_;
  Rebuilder& rebuilder_;
  Evictor& evictor_;
  std::map<ShardId, std::map<SegmentId, bool>> asked_;      // whether it is wanted
  std::map<ShardId, std::set<SegmentId>> wanted_on_flash_;  // not kept yet
};

}  // namespace claudefs::data
