// Which units of a raw device are free, kept in memory. take() returns the smallest free run that is large
// enough; if there is none, it combines the largest ones. So all free units can be used. Beyond `max_runs`,
// the smallest runs spill into bitmaps, so fragmentation costs at most one bit per unit.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/fields.h"
#include "store/detail/device_table.h"

namespace claudefs::store::detail {

struct Run {
  u32 start = 0;
  u32 count = 0;
  auto operator<=>(const Run&) const = default;
  static auto fields(auto& self) { return field_list(self.start, self.count); }
};

class FreeUnits {
 public:
  explicit FreeUnits(std::size_t max_runs = SIZE_MAX) : max_runs_(max_runs) {}
  // The run must not be free yet. If it crosses from one group into the next, it is kept as two.
  void add(Run run);
  // Requires that `count` are free.
  std::vector<Run> take(u32 count);
  // One run: the next that fits from `unit` on if that is near, or else a part of the largest.
  std::optional<Run> take_near(u32 unit, u32 count);
  u64 count() const { return count_ + spilled_count_; }
  std::vector<Run> runs() const;  // without the spilled ones

 private:
  void insert(Run run);
  void erase(Run run);
  void spill();
  void refill();
  Run with_spilled_neighbours(Run run);

  std::size_t max_runs_;
  std::map<u32, std::vector<bool>> spilled_;  // by group
  u64 spilled_count_ = 0;
  std::map<u32, u32> runs_;              // count by start
  std::set<std::pair<u32, u32>> sizes_;  // count and start
  u64 count_ = 0;
};

}  // namespace claudefs::store::detail
