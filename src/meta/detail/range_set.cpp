#include <algorithm>

#include "meta/range_lease.h"

namespace claudefs::meta {

void RangeSet::add(ByteRange range) {
  if (range.length == 0) return;
  u64 start = range.offset, end = start + range.length;
  for (auto at = starts_.lower_bound(start); at != starts_.end() && at->second <= end;
       at = starts_.erase(at)) {
    start = std::min(start, at->second);
    end = std::max(end, at->first);
  }
  starts_[end] = start;
}

void RangeSet::remove(ByteRange range) {
  if (range.length == 0) return;
  add(range);  // so that one range contains it
  const u64 end = range.offset + range.length;
  const auto outer = starts_.extract(starts_.lower_bound(end));
  if (outer.mapped() < range.offset) starts_[range.offset] = outer.mapped();
  if (end < outer.key()) starts_[outer.key()] = end;
}

u64 RangeSet::overlap(ByteRange range) const {
  const u64 end = range.offset + range.length;
  u64 bytes = 0;
  for (auto at = starts_.upper_bound(range.offset); at != starts_.end() && at->second < end; ++at)
    bytes += std::min(at->first, end) - std::max(at->second, range.offset);
  return bytes;
}

std::vector<ByteRange> RangeSet::ranges() const {
  std::vector<ByteRange> out;
  for (const auto& [end, start] : starts_) out.push_back({start, end - start});
  return out;
}

}  // namespace claudefs::meta
