// Changes that a client has answered by itself, because it alone held all that they change. It sends them to
// the shard afterwards, many at a time: docs/architecture/held-directories.md. Kinds are on the wire: never
// renumber.
#pragma once

#include <vector>

#include "meta/feed_event.h"
#include "meta/operations.h"

namespace claudefs::meta {

class ApplyContext;
class OperationTable;

// One operation, as it would have been sent alone.
struct Step {
  u16 kind = 0;
  Buffer body;
  Time at;         // the client's callers have seen this time already
  InodeId made{};  // what it makes, out of those that GrantInodes gave; 0: nothing
  static auto fields(auto& self) { return field_list(self.kind, self.body, self.at, self.made); }
};
inline constexpr u16 kSpanningStep = 0x01f6;  // the kind of a step that changes inodes of several shards
// To the shard of the first step. Applied in order, whole or not at all.
struct ApplySteps {
  static constexpr u16 kKind = 0x0152;
  using Reply = Nothing;
  std::vector<Step> steps;
  // Where each step would have been sent alone. Empty if the steps change only this shard.
  std::vector<ShardId> shards = {};
  static auto fields(auto& self) { return field_list(self.steps, self.shards); }
};
// A directory has come under a quota since the client answered a move into it.
struct NewPayer {
  InodeId directory{};
  InodeId payer{};  // its Inode::quota_directory
  static auto fields(auto& self) { return field_list(self.directory, self.payer); }
};
// The coordinator of a batch for several shards asks each of them to promise its steps.
struct PrepareSteps {
  static constexpr u16 kKind = 0x01f4;
  struct Reply {
    std::vector<NewPayer> payers;  // if there are any, nothing is promised: all shards must hear of them
    StepEvents events = {};
    static auto fields(auto& self) { return field_list(self.payers, self.events); }
  };
  TxnId txn{};
  ShardId coordinator{};
  SessionId session{};
  std::vector<Step> steps;
  std::vector<NewPayer> payers = {};  // of two for one directory, the later one counts
  static auto fields(auto& self) {
    return field_list(self.txn, self.coordinator, self.session, self.steps, self.payers);
  }
};
// A shard sends this to itself when that transaction is committed.
struct CommitSteps {
  static constexpr u16 kKind = 0x01f5;
  using Reply = Nothing;
  SessionId session{};
  std::vector<Step> steps;
  static auto fields(auto& self) { return field_list(self.session, self.steps); }
};
// Gives ids for new inodes of a shard: `first` and those that follow. unsupported: the cluster has nodes that
// do not know steps yet.
struct GrantInodes {
  static constexpr u16 kKind = 0x0153;
  struct Reply {
    InodeId first{};
    static auto fields(auto& self) { return field_list(self.first); }
  };
  u32 count = 0;
  static auto fields(auto& self) { return field_list(self.count); }
};
inline constexpr u32 kInodesGranted = 4096;      // at most, for one request
inline constexpr std::size_t kStepsMost = 1024;  // in a batch
// The id for a new directory, out of a granted one. These have a bit that neither counters nor hashes reach.
constexpr InodeId as_directory(InodeId granted) { return InodeId{granted.value | u64{1} << 42}; }

// The operations that can be steps.
bool can_be_step(u16 kind);
bool makes_inode(u16 kind);  // and needs an id for it, which is Step::made
// Runs a step on what a client holds, before it answers its caller. The shard later runs the same code, and
// so gets the same answer. `spanning`: not null for a step that spans shards; it gets what is to be sent.
Result<Buffer> run_step(ApplyContext& context, const Step& step, Step* spanning = nullptr);
// All operations of the namespace.
const OperationTable& namespace_operations();

}  // namespace claudefs::meta
