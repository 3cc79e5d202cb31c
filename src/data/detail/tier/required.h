// Chunks and segments that must be in the object store: docs/architecture/tier.md, "Required data".
#pragma once

#include "data/detail/index/records.h"
#include "meta/required_content.h"

namespace claudefs::data {

// The row of a segment that is required although its volume's policy does not say so.
struct RequiredRecord {
  Hlc since{};         // backups whose requirements had all arrived before that do not wait for it
  bool evict = false;  // its content was evicted before it moved here, so it leaves flash after the upload
  static auto fields(auto& self) { return field_list(self.since, self.evict); }
};
std::string required_key(SegmentId segment);

struct RequireSegments {  // command of level 5
  static constexpr u16 kKind = 0x0474;
  using Reply = meta::Nothing;
  std::vector<SegmentId> segments;
  bool evict = false;
  static auto fields(auto& self) { return field_list(self.segments, self.evict); }
};
struct FindUnrequired {  // query: those that do not belong in the store
  static constexpr u16 kKind = 0x0475;
  struct Reply {
    std::vector<SegmentId> segments;
    static auto fields(auto& self) { return field_list(self.segments); }
  };
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};
struct FindOptionalChunks {  // query: the segment of each that is in the index and has no mark
  static constexpr u16 kKind = 0x0480;
  using Reply = FindUnrequired::Reply;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.hashes); }
};
template <class Op>
std::map<ShardId, Op> ask_for_segments(const std::vector<SegmentId>& segments) {
  std::map<ShardId, Op> requests;
  for (const SegmentId segment : segments) requests[shard_of(segment)].segments.push_back(segment);
  return requests;
}
void register_required(meta::OperationTable& table);

// These two change the record; the caller stores it.
void require_chunk(meta::ApplyContext& context, ChunkRecord& record, IndexEffects& effects);
void note_move(meta::ApplyContext& context, ChunkRecord& record, IndexEffects& effects);  // afterwards

void require_segment(meta::ApplyContext& context, const SegmentRecord& record, bool evict = false);
// Its object is lost. A backup that has already begun waits for it too.
void require_lost_segment(meta::ApplyContext& context, const SegmentRecord& record);
// Call it within a SegmentChange.
void forget_required(meta::ApplyContext& context, SegmentId segment);
bool is_required(const meta::ReadContext& state, const SegmentRecord& record);
// It is uploaded or required, or would be without tier=off. Whatever is written from it inherits that.
bool belongs_in_store(const meta::ReadContext& state, const SegmentRecord& record);

// A backup before this moment may name a required chunk at a place that was never required: the chunk moved
// while the reference that required it was on its way.
Hlc last_unrequired_move(const meta::ReadContext& state);

}  // namespace claudefs::data
