#include <algorithm>

#include "data/detail/index/promises.h"
#include "data/detail/space/compactor.h"

namespace claudefs::data {
namespace {

// A segment with a smaller dead part is not worth reading and writing the rest.
constexpr double kDeadLeast = kGarbageClasses.back();
// Where chunks have just died, more will soon. So prefer segments that have not changed for longer, up to
// this age.
constexpr u64 kAgeMost = 60'000;
constexpr u64 kAgeLeast = 2'000;

double dead_share(const SegmentRecord& record) {
  return static_cast<double>(record.dead_bytes()) / static_cast<double>(record.length);
}
double score(const SegmentRecord& record, Hlc now) {
  const u64 since = now > record.changed ? (now.value - record.changed.value) >> meta::kHlcCounterBits : 0;
  const u64 age = std::clamp(since, kAgeLeast, kAgeMost);
  return static_cast<double>(record.dead_bytes()) * static_cast<double>(age) /
         static_cast<double>(u64{record.length} + static_cast<u64>(record.live_bytes));
}

}  // namespace

std::vector<SegmentRecord> choose_for_compaction(std::vector<SegmentRecord> records, Garbage garbage, Hlc now,
                                                 CompactionPolicy policy) {
  std::erase_if(records, [&](const SegmentRecord& record) {
    return record.live_bytes <= 0 || !settled(record, now) || dead_share(record) < kDeadLeast;
  });
  std::ranges::sort(records, std::ranges::greater{}, [&](const SegmentRecord& record) {
    return std::pair(score(record, now), record.id.value);
  });
  std::vector<SegmentRecord> out;
  for (SegmentRecord& record : records) {
    if (!garbage.exceeds(policy) && dead_share(record) < policy.always_from) continue;
    garbage.dead -= std::min(garbage.dead, record.dead_bytes());
    out.push_back(std::move(record));
  }
  return out;
}

}  // namespace claudefs::data
