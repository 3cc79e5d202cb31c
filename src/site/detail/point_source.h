// Keeps the snapshots from which the other site makes its recovery points, and lists their changes.
// A read-only replica offers its own recovery points instead, since its live volume is of no single moment.
#pragma once

#include "site/detail/receiver.h"
#include "site/recovery_points.h"

namespace claudefs::site {

class PointSource {
 public:
  PointSource(Replica& replica, PairState& state) : replica_(replica), state_(state) {}
  Task<OfferPoint::Reply> offer(OfferPoint request);
  Task<ListPointRows::Reply> list_rows(ListPointRows request);
  Task<ListPointWindows::Reply> list_windows(ListPointWindows request);
  Task<bool> keeps(meta::SnapshotId id);
  Task<void> maintain();  // every few seconds

 private:
  Task<void> load();
  Task<void> check_kept(meta::SnapshotId target, meta::SnapshotId base);
  Task<void> keep_only(meta::SnapshotId base, meta::SnapshotId target);
  Task<u64> digest_queues();
  Task<bool> may_keep_deleted_content();
  Task<OfferPoint::Reply> relay(OfferPoint::Reply reply);
  void note_relayed();

  Replica& replica_;
  PairState& state_;
  runtime::Mutex mutex_{replica_.env.executor()};
  std::optional<std::map<meta::SnapshotId, meta::Time>> snapshots_;  // with their creation
  u64 queues_ = 0;                                                   // before the newest was taken
  u64 demands_seen_ = 0;
};

std::string point_source_prefix(u64 link);

}  // namespace claudefs::site
