// Caches rows that were read or written lately, and keys that were not found. Commands look up the same few
// rows again and again (the shard's counters, the parent directory, the inode made a moment ago), and each
// search of the store costs microseconds. There are two generations: when the young one is full, the old one
// is dropped.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/kv.h"

namespace claudefs::store::detail {

class KvCache {
 public:
  explicit KvCache(std::size_t bytes_max) : generation_bytes_(bytes_max / 2) {}

  // Returns null if nothing is known of the row. The answer is valid until the next call.
  const std::optional<std::string>* find(std::string_view key);
  void learn(std::string_view key, std::optional<std::string> value);
  // Applies a batch that the store has taken.
  void apply(const KvBatch& batch);
  void clear();
  std::size_t bytes() const { return young_.bytes + old_.bytes; }

 private:
  struct Row {
    std::string key;
    std::optional<std::string> value;
  };
  // A hash table from which nothing is removed. Most searches are for rows that are not there, and those end
  // with a look at one place in memory.
  struct Generation {
    struct Slot {
      u32 hash = 0;
      u32 row = 0;  // counted from 1; 0: the slot is free
    };
    Row* find(std::string_view key, u32 hash);
    Row& add(Row row, u32 hash);
    void place(Slot slot);
    std::vector<Slot> slots;  // a power of two, and at most half of them are taken
    std::deque<Row> rows;
    std::size_t bytes = 0;
  };
  Row& add(Row row, u32 hash);

  const std::size_t generation_bytes_;
  Generation young_, old_;  // a row of the young one hides that of the old one
};

}  // namespace claudefs::store::detail
