// The part of a key space that fsck checks at once: docs/architecture/fsck.md#memory.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <unordered_map>

#include <fmt/format.h>

#include "data/operations.h"

namespace claudefs::data {

// A range of positions. It begins as all that is left to check, and shrinks until its rows fit in memory.
class Slice {
 public:
  // `row_bytes`: the memory for one row, in all tables of the check together.
  Slice(u64 memory_bytes, u64 row_bytes) : rows_max_(std::max<u64>(memory_bytes / row_bytes, 1)) {}

  // Chunks are in the order of the index, so that a slice reads only its part.
  static u64 position_of(const codec::ChunkHash& hash) {
    u64 head = 0;
    for (std::size_t i = 0; i < sizeof head; ++i) head = head << 8 | static_cast<u64>(hash.bytes[i]);
    return head;
  }
  static u64 position_of(InodeId inode) { return inode.value * kGoldenRatio; }
  static u64 position_of(SegmentId segment) { return segment.value * kGoldenRatio; }

  bool contains(const auto& key) const { return position_of(key) >= first_ && position_of(key) <= last_; }
  u64 first() const { return first_; }
  u64 last() const { return last_; }
  bool is_first() const { return first_ == 0; }

  // Shrinks until the map is small enough. Only before anything in the slice has been judged.
  void fit(auto& rows) {
    while (rows.size() > rows_max_ && first_ < last_) {
      last_ -= (last_ - first_) / 4 + 1;
      std::erase_if(rows, [this](const auto& row) { return !contains(row.first); });
    }
  }
  // Returns false after the last slice.
  bool advance() {
    if (last_ == kEnd) return false;
    first_ = last_ + 1;
    last_ = kEnd;
    return true;
  }
  // For progress reports.
  std::string label(std::string_view check) const {
    if (first_ == 0) return std::string(check);
    return fmt::format("{} ({} % done)", check, first_ / (kEnd / 100));
  }

 private:
  static constexpr u64 kEnd = ~u64{0};
  static constexpr u64 kGoldenRatio = 0x9e3779b97f4a7c15;  // spreads consecutive ids evenly
  u64 rows_max_;
  u64 first_ = 0, last_ = kEnd;
};

}  // namespace claudefs::data
