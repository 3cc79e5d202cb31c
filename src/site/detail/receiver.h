// Pulls the other site's changes, batch by batch.
#pragma once

#include "runtime/backoff.h"
#include "site/detail/batch.h"

namespace claudefs::site {

// The problem in the status of a paused pair that still changes files. Admin::promote() waits for its end.
inline constexpr char kPausing[] = "paused; changes that had arrived are still being applied";

// What a pair's two directions share.
struct PairState {
  u64 link = 0;
  Pair pair;
  Remote remote;
  std::shared_ptr<Traffic> traffic = std::make_shared<Traffic>();
  // Stored beside the records.
  struct Cursors {
    Cursor received, sent;
    u64 copied_in = 0;  // the birth of this cluster when it last finished a first copy from the other site
    std::vector<meta::SnapshotId> relayed;  // recovery points from which the other site makes its own
    bool operator==(const Cursors&) const = default;
    static auto fields(auto& self) {
      return field_list(self.received, self.sent, self.copied_in, self.relayed);
    }
  } cursors;
  std::vector<std::string> addresses;  // of the other site's nodes, by its own account
  std::set<InodeId> held;              // files that the other site may still read
  struct Points {
    // Since when the other site may differ from the newest point.
    u64 age_ms(Hlc now) const;
    std::optional<meta::Snapshot> newest;
    meta::Time confirmed;  // the other site had not changed since `newest`
    bool is_peer_replica = false;
    std::optional<Error> failure;  // of the last attempt
  } points;
  u64 source(u64 peer_birth) const { return (link + peer_birth * 0x9e3779b97f4a7c15) | 1; }
};

// A pair from which this site is still getting the volume: it has joined empty, or was restored from a
// backup.
const PairState* find_unfinished_copy(const Replica& replica, u64 except_link = 0);

class Receiver {
 public:
  Receiver(Replica& replica, PairState& state)
      : transfers(replica, state.remote, *state.traffic),
        replica_(replica),
        state_(state),
        since_(replica.env.now()) {}
  Task<void> run();
  Progress progress() const;
  std::vector<WaitingChange> oldest_waiting() const;

  Transfers transfers;
  u64 applied = 0;
  bool has_pulled = false;
  bool is_applying = false;            // a pause takes effect only between batches
  runtime::Instant applied_through{};  // earlier changes are applied, under way or waiting

 private:
  struct Waiting {
    runtime::Instant since;
    std::string path;
    Error why;
    bool busy = false;
    // Set for a parked change, which the other site has not queued again, and which is asked for by id.
    std::optional<runtime::Instant> retry_at;
    runtime::Backoff backoff{1s, 30s, 125};
  };
  Task<Result<Pull::Reply>> fetch(Pull request);
  Task<Result<std::optional<Pull::Reply>>> next_page(Cursor* cursor);
  Pull plan_pull(std::vector<ObjectId>* retried);
  void unpark(ObjectId id, Waiting& each);
  void defer(ObjectId id, std::string path, const Error& why, bool is_busy, runtime::Duration park_after);
  Task<Result<runtime::Duration>> round();  // returns the pause before the next
  Task<Result<void>> add_busy_files(Batch* batch);
  void note_outcome(const Batch& batch);
  void note_first_copy(runtime::Instant pulled, bool is_peer_partial);

  Replica& replica_;
  PairState& state_;
  Cursor next_;
  std::vector<ObjectId> requeue_;
  std::map<ObjectId, Waiting> waiting_;
  Progress rest_;
  u64 unread_ = 0;         // entries of the other site's queues
  bool may_park_ = false;  // the other site counts parked changes as pending
  // The first copy has the changes before `copy_target_`. All of them had been pulled at `copy_pulled_`.
  std::optional<runtime::Instant> copy_target_, copy_pulled_;
  runtime::Instant cursor_stored_{}, next_retry_{};
  runtime::Instant since_, next_snapshot_{};  // the former: up to when all has arrived that is not waiting
};

}  // namespace claudefs::site
