// Answers the other site. It works only when asked, so a cut link costs nothing.
#pragma once

#include "site/detail/receiver.h"

namespace claudefs::site {

class Sender {
 public:
  Sender(Replica& replica, PairState& state) : replica_(replica), state_(state) {}
  Task<Buffer> serve(u16 method, Buffer body, bool is_remote);
  Task<void> maintain();  // every few seconds
  Task<Progress> progress();

 private:
  Task<Pull::Reply> pull(Pull request);
  Task<void> requeue(std::vector<ObjectId> ids);
  Task<std::set<meta::LocalId>> read_queues(Pull::Reply* reply, runtime::Duration wait);
  Task<void> make_offers(Pull request, std::set<meta::LocalId> queued, Pull::Reply* reply);
  Offer offer_of(const View::Node& node) const;
  Task<meta::SnapshotId> take_snapshot();
  Task<ListFiles::Reply> list_files(ListFiles request, bool is_remote);
  template <class M>
  Task<Buffer> read_content(Buffer body);

  Replica& replica_;
  PairState& state_;
  Progress reported_;
  runtime::Instant last_change_{};
  std::map<meta::SnapshotId, runtime::Instant> snapshots_;  // with their last use
  std::set<InodeId> being_read_;
};

inline constexpr std::string_view kSnapshotPrefix = "site-transfer-";

}  // namespace claudefs::site
