// Makes this site's recovery points of one pair, and removes the old ones.
#pragma once

#include "site/detail/image_writer.h"

namespace claudefs::site {

class PointKeeper {
 public:
  PointKeeper(Replica& replica, PairState& state, Receiver& receiver)
      : replica_(replica), state_(state), receiver_(receiver), started_(replica.env.now()) {}
  Task<void> run();
  Task<Result<void>> find_newest();  // an administrator may have deleted it
  RecoveryStatus status() const;

 private:
  runtime::Duration interval() const { return std::chrono::seconds(state_.pair.recovery_seconds); }
  Task<Result<void>> round();
  Task<Result<void>> load_image();
  Task<Result<void>> save();
  Task<Result<void>> release_sources();
  Task<Result<void>> retire();
  Task<Result<void>> begin(OfferPoint::Reply offer, meta::Time asked);
  Task<Result<void>> copy_rows();
  Task<Result<void>> copy_shards(ImageWriter* writer, std::size_t* next);
  Task<Result<void>> publish();
  Task<Result<void>> remove_old_points();
  Task<Result<bool>> remove_point(meta::Snapshot point);
  bool must_check_space() const { return replica_.space_watch.demands() != demands_seen_; }
  Task<Result<bool>> may_keep_deleted_content(meta::Time created);
  Task<Result<void>> give_way();

  Replica& replica_;
  PairState& state_;
  PairState::Points& points_ = state_.points;
  Receiver& receiver_;
  const runtime::Instant started_;
  runtime::Instant saved_{};
  VolumeId image_{};
  ImageProgress progress_;
  // The other site had this site's changes up to `sent` before the newest point was made, which was before
  // `whole_at`.
  struct Basis {
    std::vector<u64> sent;
    meta::Time whole_at;
    bool is_estimate = false;  // made after a restart; it misses what was replicated since the point
  };
  std::optional<Basis> basis_;  // unknown after a restart
  u64 demands_seen_ = 0;
  std::string given_way_;  // the name of the point that was deleted for space, until there is another
  bool has_looked_ = false, is_retired_ = false;
};

}  // namespace claudefs::site
