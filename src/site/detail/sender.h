// Answers the other site. It works only when asked, so a cut link costs nothing.
#pragma once

#include "site/detail/point_source.h"

namespace claudefs::site {

class Sender {
 public:
  Sender(Replica& replica, PairState& state) : replica_(replica), state_(state) {}
  Task<Result<Buffer>> serve(u16 method, Buffer body, bool is_remote);
  Task<Result<void>> maintain();  // every few seconds
  Task<Result<Progress>> progress();
  std::vector<WaitingChange> oldest_waiting() const;

 private:
  Task<Result<Pull::Reply>> pull(Pull request);
  Task<Result<void>> requeue(std::vector<ObjectId> ids);
  using Queued = std::map<meta::LocalId, Hlc>;  // since when
  Task<Result<void>> release_all_but(std::vector<InodeId> reading);
  Hlc queued_since(const meta::QueueEntry& entry) const;
  Task<Result<Queued>> read_queues(Pull::Reply* reply, runtime::Duration wait);
  Task<Result<void>> make_offers(Pull request, Queued queued, Pull::Reply* reply);
  Offer offer_of(const View::Node& node) const;
  Task<Result<ListFiles::Reply>> list_files(ListFiles request, bool is_remote);
  template <class M>
  Task<Result<Buffer>> read_content(Buffer body);

  Replica& replica_;
  PairState& state_;
  struct Report {  // the last pull with a cursor
    Cursor cursor;
    Progress progress;
    u64 parked = 0;
    std::vector<WaitingChange> waiting;
    runtime::Instant at{};
  } reported_;
  Queued passed_over_;     // a new place in the queue does not make them younger
  std::string too_large_;  // an older receiver does not report this
  runtime::Instant last_change_{};
  std::map<meta::SnapshotId, runtime::Instant> snapshots_;  // with their last use
  std::set<InodeId> being_read_;
  PointSource points_{replica_, state_};
};

inline constexpr std::string_view kSnapshotPrefix = "site-transfer-";

}  // namespace claudefs::site
