// The rows of meta/partial_chunks.h and meta/inline_content.h.
#pragma once

#include "meta/inline_content.h"
#include "meta/partial_chunks.h"

namespace claudefs::meta {

inline constexpr u64 kRegionBytes = 8_MiB;

// A chunk that is at least three quarters live takes at most 4/3 of its live bytes.
inline bool is_mostly_live(u64 live_bytes, u32 chunk_length) {
  return 4 * live_bytes >= 3 * u64{chunk_length};
}

std::string region_key(const QueuedRegion& region);
// Does nothing below kRepackLevel.
void queue_region(ApplyContext& context, const Inode& file, u64 number);

struct InlineRegionRecord {
  Hlc touched{};  // when an inline extent was last stored there
  u64 bytes = 0;  // inexact where some were written below kInlineRegionLevel
  static auto fields(auto& self) { return field_list(self.touched, self.bytes); }
};
// Of the inline extents that begin in one region.
struct InlineChange {
  u64 added = 0;
  u64 removed = 0;
};
std::string inline_region_key(const QueuedRegion& region);
// From kInlineRegionLevel on. Queues the region if bytes were added.
void note_inline_change(ApplyContext& context, const Inode& file, u64 number, InlineChange change);

}  // namespace claudefs::meta
