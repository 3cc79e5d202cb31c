#include "meta/service/namespace_service.h"

#include "base/mutant.h"
#include "meta/detail/namespace.h"
#include "meta/detail/removed_quotas.h"
#include "meta/detail/volumes.h"
#include "meta/exports.h"
#include "meta/feed/tasks.h"
#include "meta/history/tasks.h"
#include "meta/outbox_status.h"
#include "meta/replica.h"
#include "meta/required_content.h"
#include "meta/service/cache_evictor.h"
#include "meta/service/directory_keeper.h"

namespace claudefs::meta {

std::vector<InodeId> directories_removed_by(const std::vector<Part>& parts) {
  std::vector<InodeId> out;
  for (const Part& part : parts)
    if (const auto* removed = std::get_if<RemoveDirInode>(&part)) out.push_back(removed->inode);
  return out;
}

runtime::Task<Result<Buffer>> NamespaceService::gather_and_plan_again(std::vector<InodeId> directories) {
  for (const InodeId directory : directories) {
    const Result<Nothing> whole =
        co_await service_.call_op(directory.shard(), GatherFragments(directory)).result();
    if (!whole && whole.error().code != Errc::stale) co_return fail(whole.error());
  }
  co_return fail(Errc::busy, "the entry is being changed by another request");
}

Result<Buffer> NamespaceService::again_if_overtaken(ShardId shard, InodeId parent, Result<Buffer> done) {
  if (done || done.error().code != Errc::stale) return done;
  if (!load_inode(state(shard), parent)) return done;
  return fail(Errc::busy, "the entry is being removed by another request");
}

bool NamespaceService::keeps_what_leaves(ShardId shard, InodeId directory, VolumeId volume) const {
  if (volume != VolumeId{}) return keeps_removed(state(shard), volume, trash_);
  const Result<Inode> inode = load_inode(state(shard), directory);
  return inode && keeps_removed(state(shard), inode->volume, trash_);
}

void NamespaceService::note_held_open(ShardId shard, const HoldOpen& op) {
  const Hold least = is_site_agent(state(shard), op.session) ? Hold::replicating
                     : op.writing                            ? Hold::reading
                                                             : Hold::perhaps_writing;
  std::set<InodeId> writing;
  if (op.writing) writing.insert(op.writing->begin(), op.writing->end());
  for (const InodeId inode : op.inodes) {
    ReportedHold& hold = held_open_[{inode, op.session}];
    const Hold use = writing.contains(inode) ? Hold::writing : least;
    // Reports with the same number differ only by closes.
    if (op.opens >= hold.opens) hold.use = op.opens > hold.opens ? use : std::min(hold.use, use);
    hold = {service_.env().now(), std::max(hold.opens, op.opens), hold.use};
  }
  for (const InodeId inode : op.released) {
    const auto hold = held_open_.find({inode, op.session});
    if (hold != held_open_.end() && (hold->second.opens <= op.opens || CFS_MUTANT(meta_late_close_ends_hold)))
      held_open_.erase(hold);
  }
}

namespace {

template <class T>
void background(ShardService& service, const std::shared_ptr<T>& own,
                runtime::Task<void> (T::*task)(ShardId, Term)) {
  service.add_leader_task([own, task](ShardId shard, Term term) { return (own.get()->*task)(shard, term); });
}

// A restore replaces the counter from which these numbers were taken.
runtime::Task<void> drop_inodes_ahead(std::shared_ptr<NamespaceService> own, ShardId shard, Term) {
  own->inodes_ahead(shard) = {};
  co_return;
}

}  // namespace

void register_namespace(ShardService& service, TrashPolicy trash, SplitPolicy split) {
  const auto own = std::make_shared<NamespaceService>(service, trash);
  service.set_namespace(own);
  service.add_alert_source([&service](std::vector<cluster::Alert>& alerts) {
    if (service.leads(ShardId{0})) add_export_alerts(service.machine(ShardId{0})->reader(), alerts);
  });
  service.add_leader_task(std::bind_front(drop_inodes_ahead, own));
  background(service, own, &NamespaceService::format);
  background(service, own, &NamespaceService::clean_up);
  background(service, own, &NamespaceService::resolve_prepared);
  background(service, own, &NamespaceService::empty_volumes);
  register_cache_evictor(service);
  serve_outbox_status(service);
  service.add_leader_task([&service](ShardId shard, Term) { return run_content_scan(&service, shard); });
  service.add_leader_task([own](ShardId shard, Term) { return retention::run_clock(own.get(), shard); });

  const auto keeper = std::make_shared<DirectoryKeeper>(service, own->coordinator(), std::move(split));
  service.set_change_listener([own, keeper](ShardId shard, const std::vector<InodeId>& inodes, bool is_load) {
    keeper->note_changes(shard, inodes, is_load);
  });
  background(service, keeper, &DirectoryKeeper::tend);

  const std::shared_ptr<QuotaService> quota(own, &own->quota());
  background(service, quota, &QuotaService::watch_soft_limits);
  background(service, quota, &QuotaService::go_on_charging);
  service.add_leader_task(
      [own, trash](ShardId shard, Term) { return clean_up_removed_quotas(&own->service(), shard, trash); });

  service.add_leader_task([own](ShardId shard, Term term) { return own->stubs().flatten(shard, term); });
  const auto batches =
      std::make_shared<runtime::Semaphore>(service.env().executor(), history::kConcurrentBatches);
  service.add_leader_task([own, batches](ShardId shard, Term) {
    return history::maintain_shard(&own->service(), shard, batches);
  });
  service.add_leader_task([own](ShardId shard, Term) {
    return history::run_catalog(&own->service(), shard, &own->snapshot_queued());
  });
  service.add_alert_source(std::bind_front(history::add_snapshot_alerts, &service));
  feed::add_tasks(service);
}

}  // namespace claudefs::meta
