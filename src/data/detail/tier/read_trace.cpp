#include "data/read_trace.h"

#include <algorithm>
#include <set>

#include "data/flash_policy.h"

namespace claudefs::data {

void ReadRates::add(const ReadTrace& trace, const ReadTrace::Read& read, bool hit) {
  const double weight =
      static_cast<double>(trace.one_in) / static_cast<double>(std::max<u64>(trace.seconds, 1));
  reads += weight;
  misses += hit ? 0 : weight;
  missed_bytes += hit ? 0 : weight * read.bytes;
}

// What would have been on flash at its first read if flash held `used` bytes: a random part of what was
// there, or all that and a random part of the rest.
static std::vector<SegmentId> first_hits(const ReadTrace& trace, double used) {
  constexpr u64 kSeed = 5;
  const auto flash = static_cast<double>(trace.flash_bytes),
             evicted = static_cast<double>(trace.evicted_bytes);
  std::set<SegmentId> seen;
  std::vector<SegmentId> hits;
  for (const ReadTrace::Read& read : trace.reads) {
    const double draw = static_cast<double>(hash_of_segment(read.segment, kSeed)) / 0x1p64;
    if (seen.insert(read.segment).second && (read.on_flash ? draw * flash : flash + draw * evicted) <= used)
      hits.push_back(read.segment);
  }
  return hits;
}

void replay_reads(const ReadTrace& trace, double capacity, ReadRates& rates) {
  const auto all = static_cast<double>(trace.flash_bytes + trace.evicted_bytes);
  if (trace.reads.empty() || all <= capacity * FlashModel::kEvictAbove) {
    for (const ReadTrace::Read& read : trace.reads) rates.add(trace, read, true);
    return;
  }
  double bytes = 1;
  for (const ReadTrace::Read& read : trace.reads) bytes += read.bytes;
  const auto count = static_cast<double>(trace.reads.size());
  // Beyond twice the reads, more flash would only hold more segments that nobody reads.
  const double segments =
      std::min(capacity / (bytes / count) / static_cast<double>(trace.one_in), 2 * count + 16);
  FlashModel model(segments);
  const std::vector<SegmentId> hits = first_hits(trace, capacity * FlashModel::kPromoteBelow);
  const auto resident = static_cast<u64>(segments * FlashModel::kPromoteBelow);
  for (u64 i = resident; i-- > 0;) model.write(i < hits.size() ? hits[i] : SegmentId{~i});
  // The others must have been written while the trace was taken.
  std::set<SegmentId> written(
      hits.begin() + static_cast<std::ptrdiff_t>(std::min<u64>(resident, hits.size())), hits.end());
  for (const ReadTrace::Read& read : trace.reads) {
    if (written.erase(read.segment) != 0) model.write(read.segment);
    rates.add(trace, read, model.read(read.segment));
  }
}

}  // namespace claudefs::data
