// A latency histogram with fixed buckets.
#pragma once

#include <array>
#include <numeric>
#include <vector>

#include "base/fields.h"
#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::admin {

// Upper bounds in microseconds. Mounts send histograms to nodes, so these cannot change.
inline constexpr std::array<u64, 10> kLatencyBounds = {50,     200,    500,     1'000,     2'500,
                                                       10'000, 50'000, 250'000, 1'000'000, 10'000'000};

struct Histogram {
  static constexpr std::size_t kBuckets = kLatencyBounds.size() + 1;  // the last has no upper bound
  std::vector<u64> buckets = std::vector<u64>(kBuckets);              // not cumulative
  u64 sum_ns = 0;
  static auto fields(auto& self) { return field_list(self.buckets, self.sum_ns); }

  void record(runtime::Duration latency) {
    const auto ns = static_cast<u64>(latency.count());
    std::size_t bucket = 0;
    while (bucket < kLatencyBounds.size() && ns > kLatencyBounds[bucket] * 1000) ++bucket;
    ++buckets[bucket];
    sum_ns += ns;
  }
  void merge(const Histogram& other) {
    for (std::size_t i = 0; i < kBuckets && i < other.buckets.size(); ++i) buckets[i] += other.buckets[i];
    sum_ns += other.sum_ns;
  }
  u64 count() const { return std::accumulate(buckets.begin(), buckets.end(), u64{0}); }
};

}  // namespace claudefs::admin
