// Which segments stay on flash: TinyLFU with a recency window (docs/decisions/0029-tinylfu.md). No I/O, so
// that the evictor, `claudefs tier advise` and the trace replay run the same rules.
#pragma once

#include <array>
#include <list>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"

namespace claudefs::data {

// A count-min sketch of recent reads, with 4-bit counters that are halved periodically.
class FrequencySketch {
 public:
  FrequencySketch() { set_capacity(0); }
  void set_capacity(u64 segments);  // on flash
  void add(SegmentId segment);
  void age();  // one step; evictions take one too, so that counts also fade while data is only written
  u32 count(SegmentId segment) const;

 private:
  std::array<u64, 4> counters_of(SegmentId segment) const;
  u32 counter(u64 index) const { return words_[index / 16] >> (index % 16 * 4) & 15; }

  std::vector<u64> words_{0};
  u64 period_ = 0, steps_ = 0;
};

// The lowest score leaves first. One read scores as none, so a scan changes no order.
inline constexpr u32 kColdScore = 1, kWindowScore = 16;
u32 flash_score(const FrequencySketch& reads, SegmentId segment);
// Segments that are read in a loop differ by one read, and must not displace each other.
inline bool displaces(u32 score, u32 victim) { return score > victim + 1; }

// The newest part of a queue leaves last, because it has not had the time to be read yet. That part grows
// while misses are on segments that were just evicted, so a workload that reads only new data gets eviction
// by age.
class RecencyWindow {
 public:
  RecencyWindow() { set_capacity(0); }
  void set_capacity(u64 segments);
  void note_eviction(SegmentId segment) { slot_of(segment) = segment; }
  void note_miss(SegmentId segment);
  bool contains(u64 position, u64 length) const {
    return position + static_cast<u64>(share_ * static_cast<double>(length)) >= length;
  }

 private:
  static constexpr double kShareMin = 0.1, kShareMax = 0.9;
  SegmentId& slot_of(SegmentId segment);

  std::vector<SegmentId> evicted_;  // by hash; later ones overwrite
  double share_ = kShareMin;
};

// The candidates that one sweep over the eviction queue has found.
class EvictionOrder {
 public:
  struct Candidate {
    u32 score = 0;
    u64 changed = 0;
    SegmentId segment{};
    auto operator<=>(const Candidate&) const = default;
  };
  void add(Candidate candidate);
  // A sweep that stopped early keeps only cold segments, because more of those may follow.
  void finish(bool saw_all);
  // Skips candidates that were read since the sweep.
  std::optional<Candidate> front(const FrequencySketch& reads);
  void pop() { candidates_.pop_back(); }

 private:
  void keep_coldest(std::size_t count);
  std::vector<Candidate> candidates_;  // after finish(), the coldest is last
};

// One shard's flash with the default watermarks, for segments of equal size and without delays.
class FlashModel {
 public:
  // `by_age`: as release 0.2.0, which evicts the oldest and promotes only into free space.
  enum class Policy : u8 { by_frequency, by_age };
  static constexpr double kEvictAbove = 0.8, kPromoteBelow = 0.7, kEvictTo = 0.6;
  explicit FlashModel(double segments, Policy policy = Policy::by_frequency)
      : capacity_(segments), policy_(policy) {}
  void write(SegmentId segment);
  bool read(SegmentId segment);  // true: a hit

 private:
  bool exceeds(double share) const { return static_cast<double>(queue_.size()) > share * capacity_; }
  std::optional<EvictionOrder::Candidate> victim();
  void evict(SegmentId segment);

  const double capacity_;
  const Policy policy_;
  FrequencySketch reads_;
  RecencyWindow window_;
  EvictionOrder order_;
  u64 reads_since_sweep_ = 0;
  std::list<SegmentId> queue_;
  std::map<SegmentId, std::list<SegmentId>::iterator> on_flash_;
  std::map<SegmentId, u32> fetches_;
};

u64 hash_of_segment(SegmentId segment, u64 seed);

}  // namespace claudefs::data
