// While a snapshot is taken, a client acknowledges no change before the servers have it.
#pragma once

#include "meta/snapshots.h"
#include "runtime/env.h"

namespace claudefs::client {

class WriteThroughWindows {
 public:
  explicit WriteThroughWindows(runtime::Env& env) : env_(env) {}
  // Requests of several nodes may overtake each other, so one that has ended does not begin again.
  void begin(meta::SnapshotRef ref) {
    Window& window = windows_[ref.volume];
    if (window.id < ref.id || (window.id == ref.id && window.until))
      window = {ref.id, env_.now() + meta::kWriteThroughTimeout};
  }
  void end(meta::SnapshotRef ref) {
    if (Window& window = windows_[ref.volume]; window.id <= ref.id) window = {ref.id, std::nullopt};
  }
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
  std::map<VolumeId, Window> windows_;
};

}  // namespace claudefs::client
