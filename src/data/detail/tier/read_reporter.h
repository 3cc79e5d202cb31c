// Tells the leaders which segments a client reads, because reads from flash never pass through them.
#pragma once

#include "base/lru.h"
#include "cluster/shard_call.h"
#include "data/read_trace.h"
#include "runtime/scope.h"

namespace claudefs::data {

class ReadReporter {
 public:
  ReadReporter(cluster::Router& router, runtime::Scope& scope, SessionId session);
  void note(SegmentId segment);

 private:
  runtime::Task<void> send(ShardId shard);

  cluster::Router& router_;
  runtime::Scope& scope_;
  runtime::Instant paused_until_{};
  Lru<SegmentId, runtime::Instant> counted_{16384};
  std::map<ShardId, ReportReads> unsent_;
};

}  // namespace claudefs::data
