// Decides how many files may be fetched ahead of one program, so that the cache still has them when it comes.
#pragma once

#include <algorithm>
#include <optional>

#include "base/ids.h"

namespace claudefs::client {

// All programs of a client share this. Both numbers are bytes.
struct AheadBudget {
  u64 memory = 0;    // for what is fetched ahead
  u64 all_read = 0;  // so far
};

class ReadPace {
 public:
  // The program begins to read another file.
  void note(const AheadBudget& budget) {
    if (all_read_) {
      // The upper limit lets a program recover soon from a pause, or from one large file.
      const u64 gap = std::min(budget.all_read - *all_read_, 2 * budget.memory);
      usual_gap_ = usual_gap_ == 0 ? gap : (7 * usual_gap_ + gap) / 8;
    }
    all_read_ = budget.all_read;
  }
  u64 files_that_fit(const AheadBudget& budget) const { return budget.memory / std::max<u64>(usual_gap_, 1); }

 private:
  std::optional<u64> all_read_;  // at its last file
  u64 usual_gap_ = 0;            // what all programs read between two of its files
};

}  // namespace claudefs::client
