// Predicts a handle's next writes, so that one request gets the range leases for many. It recognizes streams,
// and records of one length at a fixed stride. A wrong prediction costs a recall.
#pragma once

#include <algorithm>

#include "meta/range_lease.h"

namespace claudefs::client {

class WritePattern {
 public:
  // Adjacent writes form one record, because Linux splits a write at pages.
  void note(meta::ByteRange write) {
    if (record_.length != 0 && write.offset == record_.offset + record_.length) {
      record_.length += write.length;
      ++writes_;
      return;
    }
    const u64 stride = write.offset - std::min(write.offset, record_.offset);
    repeats_ = stride == stride_ && record_.length == length_ && stride > length_ ? repeats_ + 1 : 0;
    stride_ = stride;
    length_ = record_.length;
    record_ = write;
    writes_ = 1;
  }

  // What follows the last write. The window grows with the evidence.
  std::vector<meta::ByteRange> predict() const {
    std::vector<meta::ByteRange> out;
    if (repeats_ != 0 && record_.length <= length_) {
      const u64 count = std::min<u64>(kGrowth * repeats_, meta::kMaxRangesPerRequest);
      for (u64 at = record_.offset; out.size() < count && at <= meta::kFileSizeMax; at += stride_)
        out.push_back({at, length_});
    } else if (writes_ > kMaxWritesOfRecord) {
      // In steps, so that the free part before a neighbour's region is granted.
      const u64 step = std::min(record_.length, kMaxStreamWindow) / kStreamSteps;
      for (u64 i = 0; i < kStreamSteps; ++i)
        out.push_back({record_.offset + record_.length + i * step, step});
    }
    return out;
  }

 private:
  static constexpr u64 kGrowth = 8;
  static constexpr u64 kMaxWritesOfRecord = 4;  // more are a stream
  static constexpr u64 kMaxStreamWindow = 1_GiB;
  static constexpr u64 kStreamSteps = 16;

  meta::ByteRange record_;
  u64 writes_ = 0;               // of `record_`
  u64 stride_ = 0, length_ = 0;  // of the record before it
  u64 repeats_ = 0;
};

}  // namespace claudefs::client
