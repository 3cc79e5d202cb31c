// While a snapshot is taken, a client acknowledges no change before the servers have it.
#pragma once

#include "client/detail/common.h"
#include "meta/snapshots.h"

namespace claudefs::client {

class WriteThroughWindows {
 public:
  explicit WriteThroughWindows(Common common) : env_(common.env), recorder_(common.recorder) {}
  void begin(meta::SnapshotRef ref) { begin(ref, env_.now() + meta::kWriteThroughTimeout); }
  void begin(meta::SnapshotRef ref, runtime::Instant until);
  void end(meta::SnapshotRef ref);
  bool is_on() const {
    for (const auto& [volume, window] : windows_)
      if (window.until && env_.now() < *window.until) return true;
    return false;
  }

 private:
  struct Window {
    meta::SnapshotId id{};
    std::optional<runtime::Instant> until;
  };
  runtime::Env& env_;
  Recorder& recorder_;
  std::map<VolumeId, Window> windows_;
};

}  // namespace claudefs::client
