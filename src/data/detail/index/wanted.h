// Rows of the chunk index and the segment table for chunks and segments that need more redundancy than the
// number of nodes gives: docs/formats/data-index.md. There are none if no volume asks for it.
#pragma once

#include <map>

#include "data/redundancy.h"
#include "meta/shard_machine.h"

namespace claudefs::data {

struct WantSegments {  // command, to shard_of(segment)
  static constexpr u16 kKind = 0x020e;
  using Reply = meta::Nothing;
  Redundancy redundancy;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.redundancy, self.segments); }
};
Result<meta::Nothing> apply_want_chunks(meta::ApplyContext& context, const meta::WantChunks& op);
Result<meta::Nothing> apply_want_segments(meta::ApplyContext& context, const WantSegments& op);

// Loads the rows of these segments, as far as they have any.
using Wants = std::map<SegmentId, Redundancy>;
Wants load_wants(const meta::ReadContext* context, const std::vector<SegmentRecord>& segments);
inline Redundancy wanted_in(const Wants& wants, SegmentId segment) {
  const auto at = wants.find(segment);
  return at == wants.end() ? Redundancy{} : at->second;
}

// Notes that the segment is written for this redundancy.
void grant_redundancy(meta::ApplyContext& context, SegmentId segment, Redundancy wanted);
// The chunk has moved to another segment, or builds on another chunk: tells these what the chunk wants.
void want_of_segment(meta::ApplyContext& context, const codec::ChunkHash& hash, SegmentId segment);
void want_of_base(meta::ApplyContext& context, const codec::ChunkHash& hash, const codec::ChunkHash& base);
// Removes the row of a chunk or segment that is gone.
void forget_want(meta::ApplyContext& context, const codec::ChunkHash& hash);
void forget_want(meta::ApplyContext& context, SegmentId segment);

// True if `one` survives fewer failures than `other`, or as many and takes more room.
inline bool is_weaker(Layout one, Layout other) {
  return std::pair(one.parity_shards, one.data_shards) < std::pair(other.parity_shards, other.data_shards);
}
// Like widest_layout() of placement.h, for a wanted redundancy.
std::optional<Layout> widest_layout(Redundancy wanted, std::size_t living, std::size_t total);
// How many of `nodes` must mirror an open segment, so that what is acknowledged survives as many failures as
// the volume wants.
std::size_t journals_for(Redundancy wanted, std::size_t nodes);

}  // namespace claudefs::data
