// Summaries of the strips in ranges of segment IDs. A node and a segment table that have the same summary
// have the same strips: docs/architecture/background.md#inventory.
#pragma once

#include <map>

#include "store/shard_store.h"

namespace claudefs::store {

struct StripSum {
  u64 count = 0, hashes = 0;
  // The sums wrap around, so a factor of -1 subtracts.
  void add(const StripSum& other, i64 factor = 1) {
    count += other.count * static_cast<u64>(factor);
    hashes += other.hashes * static_cast<u64>(factor);
  }
  bool operator==(const StripSum&) const = default;
  static auto fields(auto& self) { return field_list(self.count, self.hashes); }
};

// Stored: docs/formats/strip-index.md#sums.
constexpr StripSum sum_of_one(std::initializer_list<u64> numbers) {
  u64 hash = 0;
  for (const u64 number : numbers) {
    hash = (hash ^ number) + 0x9e3779b97f4a7c15;
    hash = (hash ^ hash >> 30) * 0xbf58476d1ce4e5b9;
    hash = (hash ^ hash >> 27) * 0x94d049bb133111eb;
    hash ^= hash >> 31;
  }
  return {1, hash};
}
constexpr StripSum sum_of(const ShardKey& key) {
  return sum_of_one({key.segment.value, u64{key.index} << 32 | key.generation});
}

struct SegmentIds {
  SegmentId first{}, last{};
  bool operator==(const SegmentIds&) const = default;
  static auto fields(auto& self) { return field_list(self.first, self.last); }
};

enum class RangeBits : u8 { narrow = 8, wide = 16 };  // a range has 2^n IDs
constexpr SegmentIds range_around(SegmentId segment, RangeBits bits) {
  const u64 mask = (u64{1} << static_cast<u8>(bits)) - 1;
  return {SegmentId{segment.value & ~mask}, SegmentId{segment.value | mask}};
}

using RangeSums = std::map<SegmentId, StripSum>;  // by the range's first ID; without empty ranges

// Over the disks that are in use. `within` consists of whole ranges. Wide sums are stored, and narrow ones
// cost a row for each strip. Errors: unsupported (an index has no sums yet), io_error.
runtime::Task<Result<RangeSums>> sum_strips(runtime::Env& env, const ShardStore& store, SegmentIds within,
                                            RangeBits bits);

}  // namespace claudefs::store
