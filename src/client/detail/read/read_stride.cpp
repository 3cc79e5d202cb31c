#include "client/detail/read/read_stride.h"

#include <algorithm>
#include <cmath>

namespace claudefs::client {

constexpr u64 kStridePage = 4_KiB, kMinStrideSteps = 3, kMaxStrideRecords = 64;
constexpr double kDistrustKept = 0.98;  // from one record to the next

std::vector<meta::ByteRange> ReadStride::note(u64 offset, u64 end, u64 file_size, const AheadBudget& budget) {
  if (end_ != 0 && offset == end_) {  // Linux splits a long record
    end_ = end;
    return {};
  }
  const u64 length = std::max(end - offset, end_ - last_);
  follow(offset, end);
  if (steps_ < kMinStrideSteps) return {};
  pace_.note(budget);
  // The stride is known to a page in `steps_`, so within this window the error stays below a page.
  const u64 window =
      std::min({steps_, kMaxStrideRecords, budget.memory / length, pace_.files_that_fit(budget)});
  std::vector<meta::ByteRange> out;
  if (told_.size() > window / 2) return out;
  while (told_.size() < std::min(window, (file_size - std::min(file_size, offset)) / stride())) {
    meta::ByteRange record = predict(told_.size() + 1, length);
    if (record.offset >= file_size) break;
    record.length = std::min(record.length, file_size - record.offset);
    told_.push_back(record);
    out.push_back(record);
  }
  return out;
}

void ReadStride::follow(u64 offset, u64 end) {
  const bool skips = end_ != 0 && offset > end_;
  const u64 step = offset - last_;
  if (skips && steps_ != 0 && std::max(step, stride()) - std::min(step, stride()) <= kStridePage) {
    is_uneven_ |= step != stride();
  } else {
    const u64 last = last_, last_end = end_;
    *this = {};
    first_ = skips ? last : offset;
    last_ = last;
    end_ = last_end;
  }
  if (skips) {
    ++steps_;
    lengths_ += end_ - last_;
    is_in_pages_ &= (last_ | end_ | offset) % kStridePage == 0;
    distances_ += static_cast<double>(offset - first_);
    weighted_distances_ += static_cast<double>(offset - first_) * static_cast<double>(steps_);
  }
  if (!told_.empty()) {
    const bool was_right =
        told_.front().offset <= offset && end <= told_.front().offset + told_.front().length;
    distrust_ = was_right ? distrust_ * kDistrustKept : 1;
    told_.erase(told_.begin());
  }
  last_ = offset;
  end_ = end;
}

// A page of slack at each end would cost a sixth of a record of 47 KB. So this estimates where the program's
// record lies before Linux rounds it, which adds half a page at each end on average.
meta::ByteRange ReadStride::predict(u64 ahead, u64 length) const {
  const u64 at = last_ + ahead * stride();
  if (!is_uneven_) return {at, length};
  const auto steps = static_cast<double>(steps_), count = steps + 1, page = static_cast<double>(kStridePage);
  const double doubt = std::max(distrust_, 2 / std::sqrt(count));
  if (!is_in_pages_ || doubt >= 1) return {at - std::min(at, kStridePage), length + 2 * kStridePage};
  const double slope = (weighted_distances_ - distances_ * steps / 2) / (count * (count * count - 1) / 12);
  const double fitted = distances_ / count + slope * (steps / 2 + static_cast<double>(ahead));
  const double usual_length = static_cast<double>(lengths_) / steps;
  const double begin = std::max(0.0, std::floor(fitted / page + 0.5 - doubt));
  const double end = std::max(begin + 1, std::ceil((fitted + usual_length) / page - 0.5 + doubt));
  return {first_ + static_cast<u64>(begin) * kStridePage, static_cast<u64>(end - begin) * kStridePage};
}

}  // namespace claudefs::client
