// What the leaders of a node's shards do for the namespace beyond single commands: procedures and background
// tasks.
#pragma once

#include <map>

#include "meta/addresses.h"
#include "meta/detail/namespace.h"
#include "meta/gateways.h"
#include "meta/history/clones.h"
#include "meta/hlc.h"
#include "meta/retention/clock.h"
#include "meta/service/coordinator.h"
#include "meta/service/lagging_clock.h"
#include "meta/service/quota_service.h"
#include "meta/trash.h"

namespace claudefs::meta {

// After the clock was set back, a file cannot be purged until the clock has passed its removal again. No
// write waits for a removal that lies further ahead than these milliseconds.
inline constexpr u64 kRemovalAheadMax = 10'000;

// Procedures are beside their verbs in meta/ops/, and use this.
class NamespaceService {
 public:
  NamespaceService(ShardService& service, TrashPolicy trash)
      : service_(service),
        trash_(std::move(trash)),
        coordinator_(service),
        quota_(service),
        stubs_(service),
        snapshot_queued_(service.env().executor()) {}

  ShardService& service() { return service_; }
  const ReadContext& state(ShardId shard) const { return service_.machine(shard)->reader(); }
  Coordinator& coordinator() { return coordinator_; }
  QuotaService& quota() { return quota_; }
  history::StubFiller& stubs() { return stubs_; }
  runtime::Condition& snapshot_queued() { return snapshot_queued_; }
  KnownGateways& gateways() { return gateways_; }
  FloatingAddresses& addresses() { return addresses_; }
  retention::Clocks& retention_clocks() { return retention_clocks_; }
  Time now() { return time_of(hlc_of(service_.env().wall_now())); }

  // Plans the operation on the applied state. If everything is in this shard, proposes the command, which
  // plans again when it is applied. Else runs a transaction.
  template <class Op, class MakePlan>
  runtime::Task<Result<Buffer>> run_planned(ShardId shard, cluster::RequestId id, Op op, MakePlan make_plan);
  // Changes a directory. If it is split, one transaction changes its fragments too.
  template <class Op, class MakePlan>
  runtime::Task<Result<Buffer>> change_directory(Asked<Op> asked, MakePlan make_plan);
  // Removes an entry, and the inode behind it if this was its last name.
  template <class Op, class MakePlan>
  runtime::Task<Result<Buffer>> remove_entry(Asked<Op> asked, MakePlan make_plan);
  // Makes split directories whole before they are removed. Fails with
  // not_empty if they have entries, else with busy, so that the caller plans again.
  runtime::Task<Result<Buffer>> gather_and_plan_again(std::vector<InodeId> directories);
  void note_held_open(ShardId shard, const HoldOpen& op);
  // True if what is removed from the directory goes to the trash. `volume` has it; 0: not known.
  bool keeps_what_leaves(ShardId shard, InodeId directory, VolumeId volume = {}) const;
  // Ids of new inodes that this node has taken from the shard and has given to nobody yet.
  struct InodesAhead {
    InodeId next{};
    u32 left = 0;
  };
  InodesAhead& inodes_ahead(ShardId shard) { return inodes_ahead_[shard]; }

  // What a leader remembers during its term to evict trash for quotas: service/trash_eviction.cpp.
  struct TrashSearch {
    struct OfSubject {
      std::vector<TrashPlace> found;
      TrashPlace next;
    };
    std::map<QuotaSubject, OfSubject> subjects;
    runtime::Instant open_files_known_at = runtime::Instant::never();
    runtime::Instant used_at{};
  };
  // Postpones `open_files_known_at` after a stall, so ask again after each suspension.
  TrashSearch& trash_search(ShardId shard);
  // The strongest use that a live session has reported. Older clients do not say whether they write.
  enum class Hold : u8 { none, replicating, reading, perhaps_writing, writing };
  Hold hold_on(ShardId shard, InodeId inode) const;
  bool is_held(ShardId shard, InodeId inode) const { return hold_on(shard, inode) != Hold::none; }
  bool is_open(ShardId shard, InodeId inode) const { return hold_on(shard, inode) > Hold::replicating; }
  // True if every client that has a file open which was removed then has had time to report it.
  bool is_old_orphan(Hlc removed, bool was_open);
  // Visits orphans that nobody holds, which the purge will delete within half a minute, while
  // `visit` returns true.
  void scan_unheld_orphans(ShardId shard, const std::function<bool(const Inode&)>& visit) const;

  // Leader tasks: service/leader_tasks.cpp, service/purge_volumes.cpp.
  runtime::Task<void> format(ShardId shard, Term term);
  runtime::Task<void> clean_up(ShardId shard, Term term);
  runtime::Task<void> resolve_prepared(ShardId shard, Term term);
  runtime::Task<void> empty_volumes(ShardId shard, Term term);  // of deleted volumes

 private:
  // Another request removed the inode behind the name before it was prepared: returns busy, so that the name
  // is looked up again. If the parent is gone, `stale` is the answer.
  Result<Buffer> again_if_overtaken(ShardId shard, InodeId parent, Result<Buffer> done);
  struct OrphanSearch {
    runtime::Instant not_before;  // clients that have files open may not have told a new leader yet
    std::string from = {};        // the key at which it goes on; empty: the first one
  };
  // Each does one batch, and returns true if there is more to look at.
  runtime::Task<Result<bool>> purge(ShardId shard, OrphanSearch* search);
  runtime::Task<Result<bool>> expire_trash(ShardId shard);

  runtime::Task<Result<void>> expire(ShardId shard);
  runtime::Task<Result<void>> shrink_trash(ShardId shard, bool one_batch);
  runtime::Task<Result<void>> purge_volumes(ShardId shard);
  runtime::Task<Result<bool>> purge_volume_once(ShardId shard, VolumeId volume);
  runtime::Task<Result<void>> purge_of_volume(ShardId shard, PurgeVolume op);
  runtime::Task<Result<void>> resolve(ShardId shard, Prepare prepared);
  std::vector<InodeId> purgeable(ShardId shard, OrphanSearch& search);
  // A suspended client may have open what was unlinked before this time.
  Hlc open_orphans_kept_before(ShardId shard) const;

  ShardService& service_;
  TrashPolicy trash_;
  std::map<ShardId, TrashPlace> trash_looked_at_;  // where the search for expired files goes on
  std::map<ShardId, TrashSearch> trash_searches_;
  Coordinator coordinator_;
  QuotaService quota_;
  history::StubFiller stubs_;
  runtime::Condition snapshot_queued_;
  KnownGateways gateways_;
  FloatingAddresses addresses_;
  retention::Clocks retention_clocks_;
  std::map<ShardId, InodesAhead> inodes_ahead_;
  LaggingClock orphan_clock_;
  struct ReportedHold {
    runtime::Instant at{};
    u64 opens = 0;  // the highest HoldOpen::opens
    Hold use = Hold::writing;
  };
  std::map<std::pair<InodeId, SessionId>, ReportedHold> held_open_;
};

// A procedure of QuotaService, for the OperationTable.
template <auto Method>
inline constexpr auto by_quota_service =
    [](NamespaceService& leader, auto asked) { return (leader.quota().*Method)(std::move(asked)); };

std::vector<InodeId> directories_removed_by(const std::vector<Part>& parts);

template <class Op, class MakePlan>
runtime::Task<Result<Buffer>> NamespaceService::run_planned(ShardId shard, cluster::RequestId id, Op op,
                                                            MakePlan make_plan) {
  co_await service_.barrier(shard);
  decltype(make_plan(state(shard), op, now())) planned = fail(Errc::busy);
  const auto make = [&] { planned = make_plan(state(shard), op, now()); };
  if (ShardMachine& machine = *service_.machine(shard); !machine.try_cached(std::ref(make))) {
    ShardMachine::Reads reads = [op, make_plan, at = now()](const ReadContext& rows) {
      (void)make_plan(rows, op, at);
    };
    co_await machine.warm(std::move(reads));
    make();
  }
  // The name has moved. Propose the command all the same, so that this answer is recorded: else a copy of the
  // request might be executed later, when the name is back. (MakeDirectory may be proposed only for an id of
  // this shard.)
  if (!planned && planned.error().code == Errc::moved && Op::kKind != MakeDirectory::kKind) {
    Result<Buffer> told = co_await service_.propose(shard, Op::kKind, id, wire::encode(op)).result();
    if (told || told.error().code != Errc::cross_device) co_return std::move(told);
  }
  auto plan = co_await std::move(planned);
  std::vector<InodeId> removed = directories_removed_by(plan.parts);
  Result<Buffer> done;
  if (all_local(state(shard), plan.parts) && plan.moves.empty())
    done = co_await service_.propose(shard, Op::kKind, id, wire::encode(op)).result();
  else
    done = co_await coordinator_.run(shard, id, Coordinator::work_of(std::move(plan))).result();
  // Either a directory to be removed is split. Or the name led to another shard by the time at which the
  // command was applied and planned again.
  if (!done && done.error().code == Errc::cross_device)
    co_return co_await gather_and_plan_again(std::move(removed)).result();
  co_return std::move(done);
}

template <class Op, class MakePlan>
runtime::Task<Result<Buffer>> NamespaceService::remove_entry(Asked<Op> asked, MakePlan make_plan) {
  Op& op = asked.op;
  op.to_trash = op.to_trash && keeps_what_leaves(asked.shard, op.parent);
  const InodeId parent = op.parent;
  Result<Buffer> done = co_await run_planned(asked.shard, asked.id, std::move(op), make_plan).result();
  co_return again_if_overtaken(asked.shard, parent, std::move(done));
}

template <class Op, class MakePlan>
runtime::Task<Result<Buffer>> NamespaceService::change_directory(Asked<Op> asked, MakePlan make_plan) {
  const ShardId shard = asked.shard;
  Result<Buffer> done = co_await service_.propose(shard, Op::kKind, asked.id, std::move(asked.body)).result();
  if (done || done.error().code != Errc::cross_device) co_return std::move(done);
  co_await service_.barrier(shard);
  auto plan = co_await make_plan(state(shard), asked.op, now());
  plan.event = inode_event(EventKind::attributes, co_await load_inode(state(shard), asked.op.inode),
                           asked.op.caller.uid);
  co_return co_await coordinator_.run(shard, asked.id, Coordinator::work_of(std::move(plan))).result();
}

}  // namespace claudefs::meta
