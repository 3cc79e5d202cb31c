// Segment records as a client or node last saw them.
#pragma once

#include <memory>
#include <set>

#include "base/lru.h"
#include "cluster/shard_call.h"
#include "data/detail/segments/nodes.h"
#include "data/operations.h"
#include "runtime/flights.h"

namespace claudefs::data {

using SegmentPtr = std::shared_ptr<const SegmentRecord>;

class SegmentDirectory {
 public:
  static constexpr u64 kMinRecords = 8192;
  SegmentDirectory(runtime::Env& env, const Nodes& nodes, cluster::Router& router, runtime::Scope& scope,
                   u64 max_records = kMinRecords)
      : env_(env), nodes_(nodes), router_(router), known_(max_records), flights_(scope), prefetches_(scope) {}
  // From now on, find() also fetches the records with adjacent ids, which one writer has filled in a row.
  void enable_prefetch() { prefetch_enabled_ = true; }
  // Takes the record from memory, or asks the segment's shard. It may be old: if a read fails, ask again with
  // fetch().
  runtime::Task<Result<SegmentPtr>> find(SegmentId segment);
  runtime::Task<Result<SegmentPtr>> fetch(SegmentId segment);
  // Gets the records that are not in memory, with one request for each shard. Errors are left to find().
  runtime::Task<void> fetch_missing(std::set<SegmentId> segments);
  void put(SegmentRecord record);
  void forget(SegmentId segment) { known_.erase(segment); }

 private:
  struct Known {
    SegmentPtr record;
    runtime::Instant at{};
  };
  static runtime::Task<Result<SegmentPtr>> ask(SegmentDirectory* self, SegmentId segment);
  static runtime::Task<Result<meta::Nothing>> prefetch(SegmentDirectory* self, SegmentId first);
  bool is_outdated(const Known& known) const;

  runtime::Env& env_;
  const Nodes& nodes_;
  cluster::Router& router_;
  Lru<SegmentId, Known> known_;
  runtime::Flights<SegmentId, SegmentPtr> flights_;
  runtime::Flights<SegmentId, meta::Nothing> prefetches_;
  bool prefetch_enabled_ = false;
};

}  // namespace claudefs::data
