// Knows runs of numbers that a table has no rows for. Clients number their new inodes in order, and for each
// one a shard asks several tables whether it is there already. One search then answers for a whole block.
#pragma once

#include <string_view>
#include <vector>

#include "base/ids.h"

namespace claudefs::meta {

class NumberGaps {
 public:
  // Keys are a table and a number. Those that differ only in their last byte are one block.
  static constexpr std::size_t kKeyBytes = 9, kBlockBytes = 8;
  static constexpr unsigned kBlockEnd = 256;

  // True: there is no such row. False: there may be one.
  bool lacks(std::string_view key) const;
  // The row was searched in vain. True: so was another one of its block, and add() pays.
  bool note_missing(std::string_view key);
  // There is no row from `key` on, up to the one of its block whose last byte is `end`.
  void add(std::string_view key, unsigned end);
  // Call this for every row that is stored.
  void note_row(std::string_view key);

 private:
  struct Gap {
    char table;
    u64 block;
    unsigned begin, end;
    bool is_of(std::string_view key) const;
  };
  std::vector<Gap> gaps_;  // the last one of each table
};

}  // namespace claudefs::meta
