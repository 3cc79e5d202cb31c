// What a shard's leader knows of its segments: how many bytes lie on which nodes in which layout, and which
// copies are lost. Kept in memory only; each pass over the segment table builds it anew.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "data/detail/segments/segment_reader.h"
#include "data/redundancy.h"

namespace claudefs::data {

// Sums over the segments that have the same state, layout and holders.
class Survey {
 public:
  void add(const SegmentRecord& record, Redundancy wanted = {});
  // Adds its sums to `reply`, judged by which nodes are up.
  void judge(const StorageSummary& op, StorageSummaryReply& reply) const;

 private:
  struct Form {
    SegmentState state = SegmentState::open;
    bool needed = true;
    Layout layout;
    Redundancy wanted;
    std::vector<NodeId> holders;  // sorted
    auto operator<=>(const Form&) const = default;
  };
  struct Sums {
    u64 segments = 0, bytes = 0, raw = 0, live_bytes = 0, dead_bytes = 0;
    u64 debt = 0;  // the dead bytes that lie beside live ones
  };
  std::map<Form, Sums> sums_;
};

// Shards that are missing or damaged although their holders are up.
class Losses {
 public:
  struct Loss {
    u32 generation = 0;
    u32 length = 0;
    Layout layout;
    Redundancy wanted;
    std::vector<NodeId> holders;  // by place
    ShardMask lost = 0;
    ShardMask lies = 0;  // part of `lost`: damaged, but the holder does not know it
  };
  // Notes what was found of a segment. If nothing is lost, forgets the segment.
  void set(const SegmentRecord& record, ShardMask lost, ShardMask lies, Redundancy wanted = {});
  ShardMask lost(const SegmentRecord& record) const;
  ShardMask lies(const SegmentRecord& record) const;
  void forget(SegmentId segment) { losses_.erase(segment); }
  void keep_only(const std::set<SegmentId>& segments);
  // Corrects what a Survey has judged: moves the bytes of these segments to the figures where they belong.
  void judge(const StorageSummary& op, StorageSummaryReply& reply) const;

 private:
  const Loss* find(const SegmentRecord& record) const;
  std::map<SegmentId, Loss> losses_;
};

}  // namespace claudefs::data
