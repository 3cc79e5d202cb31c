#include "data/flash_policy.h"

#include <algorithm>
#include <bit>
#include <functional>

namespace claudefs::data {

u64 hash_of_segment(SegmentId segment, u64 seed) {
  u64 x = segment.value + (seed + 1) * 0x9e3779b97f4a7c15u;  // splitmix64
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
  x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
  return x ^ (x >> 31);
}

void FrequencySketch::set_capacity(u64 segments) {
  constexpr u64 kStepsPerSegment = 10, kWordsPerSegment = 4;
  segments = std::clamp<u64>(segments, 64, u64{1} << 21);
  period_ = kStepsPerSegment * segments;
  // An index gains one bit, so two copies keep every count.
  while (words_.size() < kWordsPerSegment * segments) {
    const auto half = std::ssize(words_);
    words_.resize(2 * words_.size());
    std::copy_n(words_.begin(), half, words_.begin() + half);
  }
}

std::array<u64, 4> FrequencySketch::counters_of(SegmentId segment) const {
  std::array<u64, 4> indices{};
  for (u64 i = 0; i < indices.size(); ++i)
    indices[i] = hash_of_segment(segment, i) & (words_.size() * 16 - 1);
  return indices;
}

u32 FrequencySketch::count(SegmentId segment) const {
  u32 min = 15;
  for (const u64 index : counters_of(segment)) min = std::min(min, counter(index));
  return min;
}

void FrequencySketch::add(SegmentId segment) {
  const u32 min = count(segment);
  for (const u64 index : counters_of(segment))
    if (min < 15 && counter(index) == min) words_[index / 16] += u64{1} << (index % 16 * 4);
  age();
}

void FrequencySketch::age() {
  if (++steps_ < period_) return;
  steps_ = 0;
  for (u64& word : words_) word = word >> 1 & 0x7777777777777777u;
}

u32 flash_score(const FrequencySketch& reads, SegmentId segment) {
  return std::max(kColdScore, reads.count(segment));
}

void RecencyWindow::set_capacity(u64 segments) {
  evicted_.resize(std::max(evicted_.size(), std::bit_floor(std::clamp<u64>(segments / 2, 32, u64{1} << 20))));
}

SegmentId& RecencyWindow::slot_of(SegmentId segment) {
  return evicted_[hash_of_segment(segment, 0) % evicted_.size()];
}

// It grows if more than a third of the misses are on recent victims.
void RecencyWindow::note_miss(SegmentId segment) {
  const double step = 0.1 / static_cast<double>(evicted_.size());
  share_ = std::clamp(share_ + (slot_of(segment) == segment ? 2 * step : -step), kShareMin, kShareMax);
}

void EvictionOrder::keep_coldest(std::size_t count) {
  if (candidates_.size() <= count) return;
  std::ranges::nth_element(candidates_, candidates_.begin() + static_cast<std::ptrdiff_t>(count));
  candidates_.resize(count);
}

void EvictionOrder::add(Candidate candidate) {
  constexpr std::size_t kCandidatesMax = 65536;
  if (candidates_.size() == 2 * kCandidatesMax) keep_coldest(kCandidatesMax);
  candidates_.push_back(candidate);
}

void EvictionOrder::finish(bool saw_all) {
  if (!saw_all) std::erase_if(candidates_, [](const Candidate& each) { return each.score != kColdScore; });
  std::ranges::sort(candidates_, std::greater());
}

std::optional<EvictionOrder::Candidate> EvictionOrder::front(const FrequencySketch& reads) {
  while (!candidates_.empty() && flash_score(reads, candidates_.back().segment) > candidates_.back().score)
    pop();
  return candidates_.empty() ? std::nullopt : std::optional(candidates_.back());
}

std::optional<EvictionOrder::Candidate> FlashModel::victim() {
  if (reads_since_sweep_ > queue_.size() / 2 || !order_.front(reads_)) {
    order_ = {};
    reads_since_sweep_ = 0;
    u64 position = 0;
    for (const SegmentId segment : queue_) {
      order_.add({window_.contains(position, queue_.size()) ? kWindowScore : flash_score(reads_, segment),
                  position, segment});
      ++position;
    }
    order_.finish(true);
  }
  return order_.front(reads_);
}

void FlashModel::evict(SegmentId segment) {
  order_.pop();
  reads_.age();
  window_.note_eviction(segment);
  queue_.erase(on_flash_.extract(segment).mapped());
}

void FlashModel::write(SegmentId segment) {
  if (on_flash_.contains(segment)) return;
  on_flash_[segment] = queue_.insert(queue_.end(), segment);
  reads_.set_capacity(queue_.size());
  window_.set_capacity(queue_.size());
  if (!exceeds(kEvictAbove)) return;
  order_ = {};
  while (exceeds(kEvictTo)) evict(victim()->segment);
}

bool FlashModel::read(SegmentId segment) {
  if (policy_ == Policy::by_frequency) reads_.add(segment);
  ++reads_since_sweep_;
  if (on_flash_.contains(segment)) return true;
  window_.note_miss(segment);
  const u32 score = flash_score(reads_, segment);
  if (++fetches_[segment] % 2 != 0 && score == kColdScore) return false;
  if (exceeds(kPromoteBelow)) {
    const auto coldest = displaces(score, kColdScore) ? victim() : std::nullopt;
    if (!coldest || !displaces(score, coldest->score)) return false;
    evict(coldest->segment);
  }
  write(segment);
  return false;
}

}  // namespace claudefs::data
