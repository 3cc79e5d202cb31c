// Tells the leaders which segments a client reads, because reads from flash never pass through them.
#pragma once

#include <set>

#include "base/lru.h"
#include "cluster/shard_call.h"
#include "data/read_trace.h"
#include "runtime/scope.h"

namespace claudefs::data {

class ReadReporter {
 public:
  ReadReporter(cluster::Router& router, runtime::Scope& scope, SessionId session);
  void note(SegmentId segment);
  // A part of a chunk is read. Recompression would make such reads fetch the whole chunk.
  void note_part(SegmentId segment);

 private:
  runtime::Task<void> send(ShardId shard);
  runtime::Task<void> send_parts(ShardId shard);

  cluster::Router& router_;
  runtime::Scope& scope_;
  runtime::Instant paused_until_{};
  Lru<SegmentId, runtime::Instant> counted_{16384};
  std::map<ShardId, ReportReads> unsent_;
  Lru<SegmentId, u32> parts_{65536};  // reads since the last report
  std::map<ShardId, std::set<SegmentId>> unsent_parts_;
};

}  // namespace claudefs::data
