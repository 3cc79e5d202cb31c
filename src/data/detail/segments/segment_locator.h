// Finds the records of the segments that a reply with extents names, once for all who read these extents at
// about the same time: docs/data-path.md#large-files.
#pragma once

#include "data/detail/segments/segment_directory.h"

namespace claudefs::data {

class SegmentLocator {
 public:
  SegmentLocator(runtime::Env& env, cluster::Router& router)
      : env_(env), router_(router), scope_(env.executor()) {}
  // Returns the sealed and the dead ones, as of a few seconds ago. It does not wait long for a slow shard.
  runtime::Task<SegmentsReply> locate(std::vector<SegmentId> segments);

 private:
  struct Lookup;  // one request to a shard
  using LookupPtr = std::shared_ptr<Lookup>;
  runtime::Task<void> ask(ShardId shard, LookupPtr lookup);

  runtime::Env& env_;
  cluster::Router& router_;
  Lru<SegmentId, LookupPtr> lookups_{SegmentDirectory::kMinRecords};
  std::map<ShardId, LookupPtr> unanswered_;  // the oldest of each shard
  runtime::Scope scope_;
};

}  // namespace claudefs::data
