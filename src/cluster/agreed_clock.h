// The wall clock of a cluster: the time on which the clocks of most nodes agree.
//
// Stamps, expiry and ages follow it. So a machine whose clock is wrong by days neither empties the trash nor
// dates files wrongly. A node trusts its own clock only as long as it lies between the others. With three
// nodes or more the result is the middle clock. With two it is the earlier one, because it does no harm to
// expire something too late. Heartbeats tell what the other clocks show (cluster/membership.h).
//
// A clock that shows a time before kReleaseYear does not count: after a dead battery it says 1970 or 2000.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "runtime/env.h"

namespace claudefs::cluster {

class AgreedClock {
 public:
  // The year in which this release was made. Raise it with the version.
  static constexpr std::chrono::year kReleaseYear{2026};
  // If clocks differ by more, the operator is told.
  static constexpr runtime::Duration kSkewAllowed = std::chrono::seconds(1);
  // A single node has no other clock to compare its own with. It doubts its clock for kDoubtTime, so that NTP
  // has time to correct it, in two cases: the clock has jumped ahead by more than kLeapMost, or at a start
  // the last write was longer ago than kRestMost.
  static constexpr runtime::Duration kLeapMost = std::chrono::hours(1);
  static constexpr runtime::Duration kRestMost = std::chrono::days(30);
  static constexpr runtime::Duration kDoubtTime = std::chrono::minutes(2);

  // `founders`: the number of nodes with which the cluster began.
  AgreedClock(runtime::Env& env, std::size_t founders);
  ~AgreedClock();
  AgreedClock(const AgreedClock&) = delete;
  AgreedClock& operator=(const AgreedClock&) = delete;

  // The node's Env, but with this clock as its wall clock. Lives as long as this object.
  runtime::Env& env();
  runtime::WallTime now();
  // The same as env() for another reactor, which may call this. It shows the time that now() last found, so
  // call that regularly.
  std::unique_ptr<runtime::Env> follow(runtime::Env& env) const;

  // Call this once, at the start, with the newest stamp in the node's own data.
  void resume_from(runtime::WallTime last_stamp);
  // A node's clock showed `theirs` when our monotonic clock showed `at`.
  void observe(NodeId node, runtime::WallTime theirs, runtime::Instant at);
  // How far a node's clock is ahead of the agreed time; negative: behind. Nothing if it never told its time.
  std::optional<runtime::Duration> skew_of(NodeId node);
  runtime::Duration own_skew();

 private:
  // An offset is the difference of a wall clock to our monotonic clock, in nanoseconds.
  i64 own_offset() const;
  i64 agreed_offset();
  i64 offset_without_others();
  bool can_be_right(i64 offset) const;
  void tell_of_own_skew();
  // Tells the log once that a clock is left out. `node` is 0 for our own.
  void tell_if_left_out(NodeId node, bool left_out);

  runtime::Env& env_;
  const bool stands_alone_;  // the cluster began as one node
  std::map<NodeId, i64> others_;
  std::vector<i64> sorted_;                  // the offsets in others_ that can be right
  std::optional<i64> trusted_;               // the last offset in use, or that of the last stamp
  std::optional<runtime::Instant> doubted_;  // since when our clock has been too far ahead of it
  bool disagrees_ = false;                   // what the log was last told
  std::set<NodeId> left_out_;                // likewise
  std::atomic<i64> published_offset_ = 0;
  std::unique_ptr<runtime::Env> agreed_env_;
};

}  // namespace claudefs::cluster
