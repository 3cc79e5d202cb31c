// Predicts a handle's next reads if it reads records at a fixed stride, as a rank of a parallel job does in a
// shared file. Linux rounds cached reads to pages, so the observed stride may vary by one.
#pragma once

#include <algorithm>
#include <vector>

#include "client/detail/prefetch/read_pace.h"
#include "meta/range_lease.h"

namespace claudefs::client {

class ReadStride {
 public:
  // Returns the records to fetch now, each only once. `budget.memory` bounds their bytes.
  std::vector<meta::ByteRange> note(u64 offset, u64 end, u64 file_size, const AheadBudget& budget) {
    if (end_ != 0 && offset == end_) {  // Linux splits a long record
      end_ = end;
      return {};
    }
    const u64 length = std::max(end - offset, end_ - last_);
    follow(offset);
    end_ = end;
    if (steps_ < kMinSteps) return {};
    pace_.note(budget);
    // The stride is known to a page in `steps_`, so within this window the error stays below a page.
    const u64 window = std::min({steps_, kMaxRecords, budget.memory / length, pace_.files_that_fit(budget)});
    std::vector<meta::ByteRange> out;
    if (told_ > window / 2) return out;
    const u64 slack = is_uneven_ ? kPage : 0;
    for (; told_ < window && told_ < (file_size - std::min(file_size, offset)) / stride(); ++told_) {
      const u64 at = offset + (told_ + 1) * stride();
      const u64 begin = at - std::min(at, slack);
      out.push_back({begin, std::min(at + length + slack, file_size) - begin});
    }
    return out;
  }

 private:
  static constexpr u64 kPage = 4_KiB, kMinSteps = 3, kMaxRecords = 64;

  u64 stride() const { return (last_ - first_) / steps_; }
  void follow(u64 offset) {
    const bool skips = end_ != 0 && offset > end_;
    const u64 step = offset - last_;
    if (skips && steps_ != 0 && std::max(step, stride()) - std::min(step, stride()) <= kPage) {
      is_uneven_ |= step != stride();
      ++steps_;
      told_ -= std::min<u64>(told_, 1);
    } else {
      first_ = skips ? last_ : offset;
      steps_ = skips ? 1 : 0;
      told_ = 0;
      is_uneven_ = false;
      pace_ = {};
    }
    last_ = offset;
  }

  u64 first_ = 0, last_ = 0;  // where the first and the last record begin
  u64 end_ = 0;               // of the last record; 0: there was no read
  u64 steps_ = 0;             // from the first to the last
  u64 told_ = 0;              // records after the last that were returned
  bool is_uneven_ = false;
  ReadPace pace_;
};

}  // namespace claudefs::client
