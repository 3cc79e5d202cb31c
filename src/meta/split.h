// When directories are split over several shards, and when fragments are merged:
// docs/architecture/directories.md.
#pragma once

#include <memory>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::meta {

struct SplitFigures {  // of shards that this process leads
  u64 splits = 0;
  u64 merges = 0;
};
// Tests and the simulator lower the numbers.
struct SplitPolicy {
  u64 split_at = 16384;  // entries of a directory, or of one of its fragments
  // The same for a range that clients use one at a time. They hold none with more entries than this
  // (client/detail/delegation/policy.cpp).
  u64 split_held_at = 131'072;
  u64 seen_most = 32'768;  // entries at the end of a range that are looked at, to find where to split it
  u64 merge_below = 4096;  // of a fragment and the range before it, together
  u64 hot_from = 64;       // a directory with fewer entries is not split, however hot it is
  u64 hot_changes = 5000;  // changes a second; they must also be half of all in the shard
  runtime::Duration quiet_for{30'000'000'000};  // how long a small fragment must be quiet before it is merged
  std::shared_ptr<SplitFigures> figures = {};   // may be none
};

}  // namespace claudefs::meta
