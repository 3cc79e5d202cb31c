// Decides how fast requests may add to a shard whose replicas are short of space. Nothing here waits.
#pragma once

#include <map>
#include <vector>

#include "base/buffer.h"
#include "base/result.h"
#include "meta/metadata_space.h"
#include "runtime/pacer.h"

namespace claudefs::meta {

// About how many bytes a request adds to the metadata. 0 for all that reads, removes or rearranges.
u64 growth_of(u16 kind, const Buffer& body);

class GrowthLimit {
 public:
  LimitGrowth::Reply hear(const LimitGrowth& limit, const std::vector<NodeId>& voters, runtime::Instant now);
  bool applies(runtime::Instant now) const { return now < until_ && strictest_.rate != kAnyGrowthRate; }
  bool is_full(runtime::Instant now) const { return now < until_ && strictest_.rate == 0; }
  // How long a request must wait before it adds so many bytes. Never so long that a recall would time out.
  runtime::Duration delay_for(u64 bytes, runtime::Instant now);
  Error refusal() const;

 private:
  struct Heard {
    LimitGrowth limit;
    runtime::Instant until{};
  };
  std::map<NodeId, Heard> heard_;
  LimitGrowth strictest_{.rate = kAnyGrowthRate};
  runtime::Instant until_{};
  runtime::Pacer pacer_{std::chrono::seconds(1)};
  runtime::Instant growing_until_{}, delaying_until_{};
};

}  // namespace claudefs::meta
