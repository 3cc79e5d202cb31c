// Range leases, under which several clients buffer writes to one file: docs/architecture/range-leases.md.
#pragma once

#include <map>

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

using ByteRange = CommitWrite::Range;

inline constexpr std::size_t kMaxRangesPerRequest = 256;
inline constexpr std::size_t kMaxRangesPerLease = 4096;  // a lease with more is recalled, and starts anew

// Extends the session's range lease. A lease without ranges still keeps mode, owner and flags from changing.
struct AcquireRanges {  // stale, too_big
  static constexpr u16 kKind = 0x016e;
  struct Reply {
    Inode inode;
    Term term{};                    // 0: refused, so the client writes through
    std::vector<ByteRange> ranges;  // granted now
    bool shared = false;            // other sessions had leases on the file
    static auto fields(auto& self) { return field_list(self.inode, self.term, self.ranges, self.shared); }
  };
  InodeId inode{};
  ByteRange needed;                  // recalled from other sessions
  std::vector<ByteRange> predicted;  // granted up to the first one that another session has
  static auto fields(auto& self) { return field_list(self.inode, self.needed, self.predicted); }
};

struct RangeLease {
  InodeId inode{};
  std::vector<ByteRange> ranges;
  static auto fields(auto& self) { return field_list(self.inode, self.ranges); }
};

inline bool is_within_a_file(ByteRange range) {
  return range.length <= kFileSizeMax && range.offset <= kFileSizeMax - range.length;
}

// A set of bytes.
class RangeSet {
 public:
  void add(ByteRange range);
  void remove(ByteRange range);
  bool covers(ByteRange range) const { return overlap(range) == range.length; }
  u64 overlap(ByteRange range) const;  // in bytes
  std::vector<ByteRange> ranges() const;
  std::size_t size() const { return starts_.size(); }

 private:
  std::map<u64, u64> starts_;  // by end; no two ranges touch
};

}  // namespace claudefs::meta
