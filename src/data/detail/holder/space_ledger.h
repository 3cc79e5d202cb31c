// Admits writes to a node by its free space, and keeps what writers have reserved of it:
// docs/data-path.md#free-space.
#pragma once

#include <map>
#include <memory>
#include <utility>

#include "data/messages.h"
#include "store/journal.h"
#include "store/shard_store.h"

namespace claudefs::data {

class SpaceLedger {
 public:
  // The number of an enrolled client is part of it, so that no client can end another's reservation.
  using Writer = std::pair<u64, SessionId>;

  // Counts an admitted write as used space until the store does.
  class [[nodiscard]] InFlight {
   public:
    InFlight(SpaceLedger& ledger, u64 bytes) : sum_(ledger.in_flight_), bytes_(bytes) { *sum_ += bytes_; }
    InFlight(const InFlight&) = delete;
    InFlight& operator=(const InFlight&) = delete;
    ~InFlight() { *sum_ -= bytes_; }

   private:
    std::shared_ptr<u64> sum_;  // a handler may outlive the ledger
    u64 bytes_;
  };

  SpaceLedger(runtime::Env& env, const store::Journal& journal, const store::ShardStore& shards)
      : env_(env), journal_(journal), shards_(shards) {}

  ReserveSpaceReply reserve(Writer writer, const ReserveSpace& request);
  bool admit_client(Writer writer, u64 bytes);
  bool admit_server(u64 bytes);

  u64 reserved_bytes() const { return reserved_; }
  // Both are about the last few seconds.
  bool has_writers() const { return env_.now() < writers_until_; }
  bool blocks_a_writer() const { return env_.now() < blocked_until_; }

 private:
  struct Reservation {
    u64 bytes = 0;
    runtime::Instant last_used;
  };
  u64 free_bytes() const;
  u64 unreserved_bytes() const;
  void expire();
  void drop_unused(runtime::Duration age);

  runtime::Env& env_;
  const store::Journal& journal_;
  const store::ShardStore& shards_;
  std::map<Writer, Reservation> reservations_;
  u64 reserved_ = 0;
  std::shared_ptr<u64> in_flight_ = std::make_shared<u64>(0);
  runtime::Instant next_expiry_{}, writers_until_{}, blocked_until_{}, contended_until_{};
};

}  // namespace claudefs::data
