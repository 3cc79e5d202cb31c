// Recovery points, as two sites ask each other for them and as status shows them: docs/formats/sites.md.
// Methods are on the wire: never renumber.
#pragma once

#include "cluster/shard_call.h"
#include "meta/recovery_points.h"
#include "site/object.h"

namespace claudefs::site {

// Names the snapshot from which the next point is made. The sender deletes those that are not named.
// busy: it has nothing to offer yet
struct OfferPoint {
  static constexpr u16 kMethod = 11;
  struct Reply {
    bool is_replica = false;    // read-only, as are all sites beyond it, so there is nothing to protect
    meta::SnapshotId base{};    // 0: `base` or `target` is gone, so the receiver starts over
    meta::SnapshotId target{};  // 0: nothing has changed since `base`
    u64 queues = 0;             // a digest of their ends before `target` was taken
    InodeId root{};
    u16 shards = 0;
    u64 age_ms = 0;  // of a recovery point that a read-only replica passes on
    static auto fields(auto& self) {
      return field_list(self.is_replica, self.base, self.target, self.queues, self.root, self.shards,
                        self.age_ms);
    }
  };
  meta::SnapshotId base{}, target{};  // the image has all of the first, and a part of the second
  u64 queues = 0;                     // as it came with `base`
  bool only_release = false;
  static auto fields(auto& self) {
    return field_list(self.base, self.target, self.queues, self.only_release);
  }
};

struct ListPointRows {
  static constexpr u16 kMethod = 12;
  using Reply = meta::ListChangedRows::Reply;
  ShardId shard{};
  meta::ListChangedRows query;
  static auto fields(auto& self) { return field_list(self.shard, self.query); }
};

struct ListPointWindows : meta::ListChangedWindows {
  static constexpr u16 kMethod = 13;
};

// In meta::RecoveryImage.
struct ImageProgress {
  u64 birth = 0;  // of this cluster
  meta::SnapshotId base{}, target{};
  // These are of `target`, or else of `base`.
  u64 queues = 0, token = 0;
  meta::Time asked;  // the snapshot has all that was written before
  InodeId root{};
  meta::RowPhase phase = meta::RowPhase::inodes;
  std::vector<meta::RowCursor> shards;
  static auto fields(auto& self) {
    return field_list(self.birth, self.base, self.target, self.queues, self.token, self.asked, self.root,
                      self.phase, self.shards);
  }
};

struct RecoveryStatus {
  // current, old, pending (the first is to come), off, not_needed or unsupported; empty while the agent
  // starts
  std::string state;
  std::string problem;   // why the last attempt failed
  std::string snapshot;  // the newest point, if there is one
  u64 age_ms = 0;        // since the other site's volume was last known to equal it
  u32 interval_seconds = 0;
  static auto fields(auto& self) {
    return field_list(self.state, self.problem, self.snapshot, self.age_ms, self.interval_seconds);
  }
};

// Those of a pair that are ready, oldest first.
Task<Result<std::vector<meta::Snapshot>>> list_recovery_points(cluster::Router* router, VolumeId volume,
                                                               u64 link);

}  // namespace claudefs::site
