// Predicts a handle's next reads if it reads records at a fixed stride, as a rank of a parallel job does in a
// shared file. Linux rounds cached reads to pages, so the observed stride may vary by one.
#pragma once

#include <vector>

#include "client/detail/prefetch/read_pace.h"
#include "meta/range_lease.h"

namespace claudefs::client {

class ReadStride {
 public:
  // Returns the records to fetch now, each only once. `budget.memory` bounds their bytes.
  std::vector<meta::ByteRange> note(u64 offset, u64 end, u64 file_size, const AheadBudget& budget);
  u64 stride() const { return (last_ - first_) / steps_; }  // once note() has returned records

 private:
  void follow(u64 offset, u64 end);
  meta::ByteRange predict(u64 ahead, u64 length) const;

  u64 first_ = 0, last_ = 0;           // where the first and the last record begin
  u64 end_ = 0;                        // of the last record; 0: there was no read
  u64 steps_ = 0;                      // from the first to the last
  std::vector<meta::ByteRange> told_;  // the records after the last that were returned
  bool is_uneven_ = false;
  bool is_in_pages_ = true;
  // For a least-squares line through the records' distances from the first.
  double distances_ = 0, weighted_distances_ = 0;
  u64 lengths_ = 0;      // of all records but the last
  double distrust_ = 0;  // 1 after a wrong prediction; it fades
  ReadPace pace_;
};

}  // namespace claudefs::client
