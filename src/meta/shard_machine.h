// The replicated state of one shard: a table of operations over ordered keys.
//
// A command is proposed as it came (operation, request id, HLC stamp by the leader). Every replica executes
// it when it is applied, so the order in the log is the order of the changes. A command that fails leaves
// nothing but its recorded answer. The operations are in meta/ops/ and data/ops/, one file per verb, and
// register themselves in an OperationTable.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "cluster/shard_call.h"
#include "meta/operation_table.h"
#include "raft/state_machine.h"
#include "store/kv.h"

namespace claudefs::runtime {
class Offload;
}

namespace claudefs::meta {

// A command with its stamp. The log has one more field: detail/unknown.h.
struct CommandEntry {
  u16 kind = 0;
  Hlc hlc{};
  cluster::RequestId id;
  Buffer body;
  static auto fields(auto& self) { return field_list(self.kind, self.hlc, self.id, self.body); }
};
// The outcome of an operation, which apply() returns.
struct Outcome {
  Errc code = Errc::ok;
  std::string text;
  Buffer body;
  static auto fields(auto& self) { return field_list(self.code, self.text, self.body); }
};

class ShardCut;  // meta/shard_cut.h
struct CutOrder;

class ShardMachine : public raft::StateMachine {
 public:
  // `kv` and `table` must outlive it. Errors: corrupt state.
  static Result<std::unique_ptr<ShardMachine>> open(store::Kv& kv, const OperationTable& table, ShardId shard,
                                                    u16 shard_count);
  // From now on cold reads can be left to these threads.
  virtual void use_workers(runtime::Offload& /*workers*/) {}

  // Runs a query on the applied state; the caller has done a read barrier.
  virtual Result<Buffer> query(u16 kind, const Buffer& body) = 0;
  // The recorded outcome of a request that was applied before.
  virtual std::optional<Outcome> recorded(const cluster::RequestId& id) const = 0;
  virtual Hlc last_hlc() const = 0;
  virtual bool may_have_feed() const { return false; }
  virtual void set_leadership_listener(std::function<void(bool leader, Term term)> listener) = 0;
  // Called after each applied batch that has put something into the outbox. `soon`: somebody waits for it.
  virtual void set_outbox_listener(std::function<void(bool soon)> listener) = 0;
  virtual bool is_restoring() const { return false; }
  // Called after the batch that has begun or ended a restore.
  virtual void set_restore_listener(std::function<void()> /*listener*/) {}
  // Called when a command stores a row of Table::retention, before the reader shows it.
  virtual void set_retention_listener(std::function<void()> /*listener*/) {}
  // Called when rows of a file's extents are written or removed. 0: those of any file.
  virtual void set_extent_listener(std::function<void(InodeId)> /*listener*/) {}
  // Direct read access for leader tasks (after a barrier). Valid until the next suspension.
  virtual const ReadContext& reader() const = 0;
  // Calls `take` once, with the state as it was between the last command of the time up to `order.at` and the
  // first later one; in all shards together that is one moment. Returns false if that has passed.
  using Cut = std::function<void(std::unique_ptr<ShardCut>)>;
  virtual bool cut_at(const CutOrder& /*order*/, Cut /*take*/) { return false; }
  // Every replica keeps the cut of awaited_backup(), unless cut_at() has asked for it or the replica was
  // behind. The store keeps old rows for it, so its owner drops it when no leader can need it any more.
  virtual u64 spare_cut() const { return 0; }   // its number, also before its moment; 0: none
  virtual void take_spare_cut(Cut /*take*/) {}  // there must be one
  virtual void drop_spare_cut() {}
  // The owner calls this after Kv::flush(): all up to `index` is durable.
  virtual void note_durable(LogIndex index) = 0;

  // Cold reads: docs/decisions/0002-kv-on-the-reactor.md.
  // Runs `reads`, but abandons it and returns false at the first row that would have to come from the disk.
  // So it must change nothing before its last read.
  virtual bool try_cached(const std::function<void()>& reads) {
    reads();
    return true;
  }
  // Runs `reads` on a worker, over a snapshot, so that the same reads are fast afterwards. It must own all
  // that it uses.
  using Reads = std::function<void(const ReadContext&)>;
  virtual runtime::Task<void> warm(Reads /*reads*/) { co_return; }
  runtime::Task<void> warm_if_cold(Reads reads) {
    if (!try_cached([&] { reads(reader()); })) co_await warm(std::move(reads));
  }
};

}  // namespace claudefs::meta
