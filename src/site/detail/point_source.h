// Keeps the snapshots from which the other site makes its recovery points, and lists their changes.
// A read-only replica offers its own recovery points instead, since its live volume is of no single moment.
#pragma once

#include "site/detail/receiver.h"
#include "site/recovery_points.h"

namespace claudefs::site {

class PointSource {
 public:
  PointSource(Replica& replica, PairState& state) : replica_(replica), state_(state) {}
  Task<Result<OfferPoint::Reply>> offer(OfferPoint request);
  Task<Result<ListPointRows::Reply>> list_rows(ListPointRows request);
  Task<Result<ListPointWindows::Reply>> list_windows(ListPointWindows request);
  Task<Result<bool>> keeps(meta::SnapshotId id);
  Task<Result<void>> maintain();  // every few seconds

 private:
  Task<Result<void>> load();
  Task<Result<void>> check_kept(meta::SnapshotId target, meta::SnapshotId base);
  Task<Result<void>> keep_only(meta::SnapshotId base, meta::SnapshotId target);
  Task<Result<u64>> digest_queues();
  Task<Result<bool>> may_keep_deleted_content();
  Task<Result<OfferPoint::Reply>> relay(OfferPoint::Reply reply);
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
