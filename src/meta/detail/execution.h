// Computes what a batch of log entries does to a shard. It only reads the shard, so any thread may run it.
#pragma once

#include <deque>
#include <span>

#include "meta/detail/overlay.h"
#include "meta/detail/records.h"

namespace claudefs::meta {

// The part of a shard's state that is kept in memory.
struct ShardHead {
  AppliedRecord applied;
  Hlc hlc{};
  bool restoring = false;           // see meta/restore.h
  bool may_have_snapshots = false;  // if not, commands skip the copy-on-write
  bool may_have_feed = false;
};

struct BatchEffect {
  ShardHead head;
  store::KvBatch rows;
  std::vector<Buffer> replies;
  bool emitted = false;
  bool emitted_urgent = false;
  bool stores_retention = false;
  bool announces_backup = false;
};

class Execution {
 public:
  Execution(const OperationTable& table, const StoredState& stored, ShardHead head)
      : table_(table), stored_(stored), head_(head), overlay_(stored) {}
  BatchEffect run(std::span<const raft::Committed> entries) &&;

 private:
  class Context;

  Outcome apply_entry(const Buffer& command);
  Outcome apply_once(const CommandEntry& entry);
  // `may_refuse`: the sender can be told that a quota does not allow the command.
  Outcome execute(const CommandEntry& entry, bool may_refuse);
  Outcome deliver(const CommandEntry& entry);
  void run_to_self();
  std::optional<Outcome> recall(const cluster::RequestId& id) const;
  void remember(const cluster::RequestId& id, const Outcome& outcome);

  const OperationTable& table_;
  const StoredState& stored_;
  ShardHead head_;
  Overlay overlay_;
  std::deque<CommandEntry> to_self_;  // messages that commands of this batch send to this same shard
  std::vector<InodeId> new_directories_;
  Hlc committed_{};  // of the running command; for a message, of the command that sent it
  BatchEffect effect_;
};

std::optional<Outcome> recorded_outcome(const ReadContext& stored, const cluster::RequestId& id);

// Errors that say "not now": the same request may be executed later, so its outcome is not recorded.
inline bool is_transient(Errc code) {
  return code == Errc::busy || code == Errc::conflict || code == Errc::cross_device ||
         code == Errc::quota_exceeded;
}

}  // namespace claudefs::meta
