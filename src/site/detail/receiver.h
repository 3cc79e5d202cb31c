// Pulls the other site's changes, batch by batch.
#pragma once

#include "site/detail/batch.h"

namespace claudefs::site {

// What a pair's two directions share.
struct PairState {
  u64 link = 0;
  Pair pair;
  Remote remote;
  std::shared_ptr<Traffic> traffic = std::make_shared<Traffic>();
  // Stored beside the records.
  struct Cursors {
    Cursor received, sent;
    bool operator==(const Cursors&) const = default;
    static auto fields(auto& self) { return field_list(self.received, self.sent); }
  } cursors;
  std::vector<std::string> addresses;  // of the other site's nodes, by its own account
  u64 source(u64 peer_birth) const { return (link + peer_birth * 0x9e3779b97f4a7c15) | 1; }
};

class Receiver {
 public:
  Receiver(Replica& replica, PairState& state)
      : transfers(replica, state.remote, *state.traffic),
        replica_(replica),
        state_(state),
        since_(replica.env.now()) {}
  runtime::Task<void> run();
  Progress progress() const;

  Transfers transfers;
  u64 applied = 0;
  bool has_pulled = false;

 private:
  struct Waiting {
    runtime::Instant since;
    Error why;
    bool busy = false;
  };
  Task<Pull::Reply> fetch(Pull request);
  Task<runtime::Duration> round();  // returns the pause before the next
  Task<void> add_busy_files(Batch* batch);
  void note_outcome(const Batch& batch);

  Replica& replica_;
  PairState& state_;
  Cursor next_;
  std::vector<ObjectId> requeue_;
  std::map<ObjectId, Waiting> waiting_;  // only for status and timeouts: the other site has queued them again
  Progress rest_;
  runtime::Instant since_, next_snapshot_{};  // the former: up to when all has arrived that is not waiting
};

}  // namespace claudefs::site
