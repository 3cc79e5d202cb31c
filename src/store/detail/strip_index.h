// The lengths of a store's strips, by key. A disk has tens of millions, so they lie in sorted arrays of 20
// bytes each; a tree would take 64.
#pragma once

#include <map>

#include "store/shard_store.h"

namespace claudefs::store::detail {

class StripIndex {
 public:
  std::optional<u32> find(const ShardKey& key) const;
  void insert(const ShardInfo& strip);  // of a key that it lacks; fastest in ascending order
  void erase(const ShardKey& key);      // that it has
  std::vector<ShardInfo> list(std::optional<ShardKey> after, std::size_t count) const;

 private:
  struct Entry {
    u32 segment_high = 0, segment_low = 0, generation = 0, length = 0;
    u8 index = 0;
    ShardKey key() const { return {SegmentId{u64{segment_high} << 32 | segment_low}, index, generation}; }
  };
  using Block = std::vector<Entry>;
  // By the least key that each may hold. The first block always stays.
  std::map<ShardKey, Block> blocks_{{ShardKey(), Block()}};
};

}  // namespace claudefs::store::detail
