// The reads of a shard's segments that clients have reported to this node.
#pragma once

#include <deque>

#include "data/flash_policy.h"
#include "data/read_trace.h"
#include "meta/context.h"
#include "runtime/executor.h"

namespace claudefs::data {

class ReadHistory {
 public:
  // Returns the evicted segments that are read repeatedly.
  std::vector<SegmentId> add(const meta::ReadContext& state, const ReportReads& report, runtime::Instant now);
  void restart_trace(runtime::Instant now);
  ReadTrace trace(const meta::ReadContext& state, runtime::Instant now) const;

  FrequencySketch frequencies;
  RecencyWindow window;

 private:
  bool is_sampled(SegmentId segment) const;
  void trim_trace(runtime::Instant now, u64 on_flash);

  std::deque<std::pair<runtime::Instant, ReadTrace::Read>> sample_;
  u64 one_in_ = 1;
  runtime::Instant since_{};
};

}  // namespace claudefs::data
