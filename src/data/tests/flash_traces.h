// Synthetic access traces and their hit rates, for flash_policy_test.cpp and bench/tier_replay.cpp.
#pragma once

#include <algorithm>
#include <cmath>
#include <numeric>
#include <random>
#include <set>
#include <utility>

#include "data/flash_policy.h"

namespace claudefs::data::flash_traces {

struct Access {
  SegmentId segment;
  bool is_write;
};

// Sizes are in segments. Every trace begins with ten times the flash written, so most data is evicted.
struct Trace {
  explicit Trace(u64 flash_segments) : flash(flash_segments) {
    while (written < 10 * flash) write();
  }
  void write() { accesses.push_back({SegmentId{written++}, true}); }
  void read(u64 segment) { accesses.push_back({SegmentId{segment}, false}); }
  std::vector<u64> shuffled(u64 count) {
    std::vector<u64> order(count);
    std::iota(order.begin(), order.end(), u64{0});
    std::ranges::shuffle(order, random);
    return order;
  }

  u64 flash, written = 0;
  std::vector<Access> accesses;
  std::mt19937_64 random{1};
};

// 20 shuffled passes over a data set, each followed by a checkpoint of 2 % of the flash.
inline Trace epochs(u64 flash, u64 data_set) {
  Trace trace(flash);
  for (int epoch = 0; epoch < 20; ++epoch) {
    for (const u64 segment : trace.shuffled(data_set)) trace.read(segment);
    for (u64 i = 0; i < flash / 50; ++i) trace.write();
  }
  return trace;
}

// Every second read goes to a hot set of 40 % of the flash. The others are three backups of all data.
inline Trace scan_beside_hot_set(u64 flash) {
  Trace trace(flash);
  for (u64 i = 0; i < 30 * flash; ++i) {
    trace.read(trace.random() % (flash * 4 / 10));
    trace.read(i % (10 * flash));
    if (i % 25 == 0) trace.write();
  }
  return trace;
}

inline Trace zipf(u64 flash) {
  Trace trace(flash);
  const std::vector<u64> by_rank = trace.shuffled(trace.written);
  std::vector<double> weights;
  for (u64 rank = 1; rank <= by_rank.size(); ++rank) weights.push_back(std::pow(rank, -0.9));
  std::discrete_distribution<u64> rank(weights.begin(), weights.end());
  for (u64 i = 0; i < 60 * flash; ++i) {
    trace.read(by_rank[rank(trace.random)]);
    if (i % 50 == 0) trace.write();
  }
  return trace;
}

// The best case for eviction by age: three reads per write, all of the newest 30 % of the flash.
inline Trace newest_data(u64 flash) {
  Trace trace(flash);
  for (u64 i = 0; i < 30 * flash; ++i) {
    trace.read(trace.written - 1 - trace.random() % (flash * 3 / 10));
    if (i % 3 == 0) trace.write();
  }
  return trace;
}

inline double share_of_reads(const Trace& trace, u64 hits) {
  return static_cast<double>(hits) / static_cast<double>(trace.accesses.size() - trace.written);
}

inline double hit_rate(const Trace& trace, FlashModel::Policy policy) {
  FlashModel model(static_cast<double>(trace.flash), policy);
  u64 hits = 0;
  for (const auto& [segment, is_write] : trace.accesses) {
    if (is_write)
      model.write(segment);
    else
      hits += model.read(segment);
  }
  return share_of_reads(trace, hits);
}

// Belady's rule, with flash always at the high watermark.
inline double optimal_hit_rate(const Trace& trace) {
  const u64 count = trace.accesses.size();
  std::vector<u64> next_use(count), upcoming(trace.written, count);
  for (u64 i = count; i-- > 0;) next_use[i] = std::exchange(upcoming[trace.accesses[i].segment.value], i);
  std::set<u64> kept_for;
  u64 hits = 0;
  for (u64 i = 0; i < count; ++i) {
    hits += kept_for.erase(i);
    kept_for.insert(next_use[i]);
    if (static_cast<double>(kept_for.size()) > FlashModel::kEvictAbove * static_cast<double>(trace.flash))
      kept_for.erase(std::prev(kept_for.end()));
  }
  return share_of_reads(trace, hits);
}

}  // namespace claudefs::data::flash_traces
