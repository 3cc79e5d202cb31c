#include "data/detail/tier/read_history.h"

#include <span>

#include "data/detail/index/records.h"
#include "data/detail/index/segment_index.h"

namespace claudefs::data {

static SegmentTotals segment_totals_of(const meta::ReadContext& state) {
  return state.load<SegmentIndexHead>(kIndexHeadKey).value_or(SegmentIndexHead()).totals;
}

std::vector<SegmentId> ReadHistory::add(const meta::ReadContext& state, const ReportReads& report,
                                        runtime::Instant now) {
  const u64 on_flash = segment_totals_of(state).flash_bytes / kSmallSegmentMax;
  frequencies.set_capacity(on_flash);
  window.set_capacity(on_flash);
  std::vector<SegmentId> repeated;
  for (const SegmentId segment :
       std::span(report.segments).first(std::min(report.segments.size(), ReportReads::kSegmentsMax))) {
    const auto record = state.load<SegmentRecord>(segment_key(segment));
    if (!record) continue;
    const bool is_evicted = record->state == SegmentState::away;
    frequencies.add(segment);
    if (is_evicted) window.note_miss(segment);
    if (is_evicted && flash_score(frequencies, segment) > kColdScore) repeated.push_back(segment);
    if (is_sampled(segment)) sample_.push_back({now, {segment, record->length, !is_evicted}});
  }
  trim_trace(now, on_flash);
  return repeated;
}

bool ReadHistory::is_sampled(SegmentId segment) const {
  constexpr u64 kSeed = 4;  // the sketch has 0 to 3
  return hash_of_segment(segment, kSeed) % one_in_ == 0;
}

// A full trace samples fewer segments, while enough remain for a model of flash. After that it gets shorter.
void ReadHistory::trim_trace(runtime::Instant now, u64 on_flash) {
  constexpr u64 kReadsMax = 8192, kSampledOnFlashMin = 64;
  while (sample_.size() > kReadsMax && on_flash / (2 * one_in_) >= kSampledOnFlashMin) {
    one_in_ *= 2;
    std::erase_if(sample_, [this](const auto& each) { return !is_sampled(each.second.segment); });
  }
  while (!sample_.empty() &&
         (sample_.size() > kReadsMax || now - sample_.front().first > std::chrono::weeks(1))) {
    since_ = sample_.front().first;
    sample_.pop_front();
  }
}

void ReadHistory::restart_trace(runtime::Instant now) {
  sample_.clear();
  one_in_ = 1;
  since_ = now;
}

ReadTrace ReadHistory::trace(const meta::ReadContext& state, runtime::Instant now) const {
  const SegmentTotals totals = segment_totals_of(state);
  ReadTrace out{{},
                one_in_,
                static_cast<u64>((now - since_) / std::chrono::seconds(1)),
                totals.flash_bytes,
                totals.evicted_bytes};
  for (const auto& [at, read] : sample_) out.reads.push_back(read);
  return out;
}

}  // namespace claudefs::data
