// Admits writes to a node by its free space, and keeps what writers have reserved of it:
// docs/data-path.md#free-space.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "data/messages.h"
#include "store/journal.h"
#include "store/shard_store.h"

namespace claudefs::data {

class SpaceLedger {
 public:
  // The number of an enrolled client is part of it, so that no client can end another's reservation.
  using Writer = std::pair<u64, SessionId>;

  struct Shared;
  using SharedPtr = std::shared_ptr<Shared>;

  // Counts an admitted write as used space until the store does.
  class [[nodiscard]] InFlight {
   public:
    InFlight(const SpaceLedger& ledger, u64 bytes);
    InFlight(const InFlight&) = delete;
    InFlight& operator=(const InFlight&) = delete;
    ~InFlight();

   private:
    SharedPtr shared_;  // a handler may outlive the ledger
    u64 bytes_;
  };
  using Admission = std::optional<InFlight>;  // nothing: the write does not fit

  // Each reactor has its own, with its view of the store. Those of one node have the same `shared`.
  SpaceLedger(runtime::Env& env, const store::Journal& journal, const store::ShardStore& shards,
              SharedPtr shared = {});
  const SharedPtr& shared() const { return shared_; }

  ReserveSpaceReply reserve(Writer writer, const ReserveSpace& request);
  Admission admit_client(Writer writer, u64 bytes);
  Admission admit_server(u64 bytes);

  u64 reserved_bytes() const;
  // Both are about the last few seconds.
  bool has_writers() const;
  bool blocks_a_writer() const;

 private:
  // These need the lock.
  u64 free_bytes() const;
  u64 unreserved_bytes() const;
  void expire();
  void drop_unused(runtime::Duration age);

  runtime::Env& env_;
  const store::Journal& journal_;
  const store::ShardStore& shards_;
  const SharedPtr shared_;
};

}  // namespace claudefs::data
