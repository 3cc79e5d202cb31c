#include "client/detail/leases/recalls.h"

#include "base/mutant.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kWaitersSentWithin = 1s;

using Wanted = Delegations::Wanted;
Wanted reason_of(const meta::Recall& recall) {
  if (recall.keep_read) return Wanted::to_look;
  return recall.by_servers ? Wanted::by_servers : Wanted::to_change;
}

}  // namespace

Recalls::Recalls(Common common, net::MethodTable* pushes, ClusterSession& session, LeaseCache& leases,
                 LeaseClock& clock, OpenFiles& files, PurgeGuard& purge_guard, WriteLeases& write_leases,
                 WriteBack& write_back, Delegations& held, Promises& promises, InheritedLeases& inherited,
                 LeaseSlices& slices)
    : common_(common),
      session_(session),
      leases_(leases),
      clock_(clock),
      files_(files),
      purge_guard_(purge_guard),
      write_leases_(write_leases),
      write_back_(write_back),
      held_(held),
      promises_(promises),
      inherited_(inherited),
      slices_(slices) {
  if (pushes == nullptr) return;
  pushes->add(meta::Recall::kMethod, [this](net::Request request) { return on_recall(std::move(request)); });
  pushes->add(meta::RecallIdle::kMethod, std::bind_front(&Recalls::on_bulk_recall, this));
}

Result<void> Recalls::check_answering() const {
  // The session is about to end, and its leases end with it.
  if (!common_.scope.accepting()) return fail(Errc::cancelled, "the mount is ending");
  return {};
}

// Runs on the file system's scope, because the connection that brought the recall outlives the file system.
Task<Result<net::Reply>> Recalls::on_recall(net::Request request) {
  const meta::RecallWithMode recall = co_await wire::decode<meta::RecallWithMode>(request.body);
  co_await check_answering();
  const auto done = std::make_shared<runtime::Event>(common_.env.executor());
  common_.scope.spawn(runtime::set_after(handle_recall_and_catch_up(recall), done));
  co_await done->wait();
  // A replay sees only those locks of others that follow the suspension, so that must end the leases.
  if (!session_.is_current(recall.session) && session_.replays() && !CFS_MUTANT(replay_returns_old_leases))
    co_return fail(Errc::fenced, "the session has expired, and its leases end with it");
  co_return net::Reply{wire::encode(net::Empty{}), {}};
}

Task<void> Recalls::handle_recall_and_catch_up(meta::RecallWithMode recall) {
  co_await inherited_.before_recall(recall.inode);
  if (inherited_.exist && !inherited_.replayed.is_set()) session_.note_replayed(recall.session, recall.inode);
  const std::shared_ptr<void> ending = co_await slices_.await_end(recall);
  co_await handle_recall(static_cast<const meta::Recall&>(recall));
  co_await common_.cache->catch_up();
  common_.recorder.commit();  // a successor must not rely on the lease
}

Task<void> Recalls::handle_recall(meta::Recall recall) {
  if (!session_.is_current(recall.session)) co_return;
  ++leases_.counts().recalls;
  leases_.counts().last_recalled = recall.inode;
  leases_.void_older_grants(recall);
  if (const FilePtr file = files_.find(recall.inode)) {
    co_await return_ranges(file);
    if (!session_.is_current(recall.session)) co_return;
  }
  const LeaseMode left = recall.keep_read ? LeaseMode::read : LeaseMode::none;
  if (recall.by_servers && leases_.granted(recall.inode) == LeaseMode::write) {
    co_await common_.cache->prepare_split(recall.inode);
    if (!session_.is_current(recall.session)) co_return;
  }
  for (;;) {
    if (leases_.granted(recall.inode) <= left) {
      if (left != LeaseMode::none) co_return;
      co_await revoke_unheld(recall.inode);
      if (inherited_.exist) co_await purge_guard_.tell(recall.inode);  // recovery may not have got that far
      co_return;
    }
    if (!leases_.is_leaving(recall.inode)) break;
    co_await clock_.changed.wait();
  }
  const FilePtr file = files_.find(recall.inode);
  const bool writes =
      leases_.granted(recall.inode) == LeaseMode::write || (file != nullptr && file->writes_under_way != 0);
  if (!recall.keep_read && writes) write_leases_.written_elsewhere(recall.inode);
  co_await give_back(recall, reason_of(recall));
}

// The cache may rely on a lease that this process has left, or that a predecessor had.
Task<void> Recalls::revoke_unheld(InodeId inode) {
  co_await common_.cache->revoke(inode, Recalled::not_held);
  common_.cache->on_lease_end(inode);
}

Task<Result<net::Reply>> Recalls::on_bulk_recall(net::Request request) {
  meta::RecallIdle recall = co_await wire::decode<meta::RecallIdle>(request.body);
  co_await check_answering();
  const auto done = std::make_shared<runtime::Event>(common_.env.executor());
  const auto reply = std::make_shared<meta::RecallIdle::Reply>();
  common_.scope.spawn(runtime::set_after(return_idle(std::move(recall), reply), done));
  co_await done->wait();
  co_return net::Reply{wire::encode(*reply), {}};
}

bool Recalls::is_idle(InodeId file) {
  if (held_.needs(file) || leases_.is_leaving(file) || promises_.has(file)) return false;
  if (inherited_.may_have_changes(file)) return false;
  if (files_.find(file) == nullptr) common_.end_loan(file);  // its last use may be an open
  return files_.find(file) == nullptr;
}

Task<void> Recalls::return_idle(meta::RecallIdle recall, std::shared_ptr<meta::RecallIdle::Reply> reply) {
  co_await inherited_.before_recall({});
  ++leases_.counts().recalls;
  const LeaseMode left = recall.keep_read ? LeaseMode::read : LeaseMode::none;
  for (const InodeId file : recall.files) {
    if (!session_.is_current(recall.session)) break;
    if (!is_idle(file)) continue;
    const meta::Recall one{recall.session, file, recall.sequence, recall.term, recall.keep_read};
    leases_.void_older_grants(one);
    if (leases_.granted(file) > left)
      co_await give_back(one, Wanted::by_servers);  // a guess, so it shows no contention
    else if (left == LeaseMode::none)
      co_await revoke_unheld(file);
    reply->returned.push_back(file);
    ++leases_.counts().returned_in_bulk;
  }
  co_await common_.cache->catch_up();
  common_.recorder.commit();
}

Task<void> Recalls::return_ranges(FilePtr file) {
  OpenFile::RangeLease& lease = file->range_lease;
  ++lease.recalls;
  if (!lease.held) co_return;
  const RangeBlock block(file);
  while (lease.held && file->is_buffered()) {
    const Result<void> flushed = co_await write_back_.flush(file).result();
    if (!flushed && file->is_buffered()) co_await common_.env.executor().sleep(100ms);
  }
  if (lease.shared) write_leases_.written_elsewhere(file->id());
  if (std::exchange(lease.held, std::nullopt)) file->quota.bytes = 0;  // the file may get another owner
  co_await purge_guard_.tell(file->id());
}

Task<void> Recalls::give_back(meta::Recall recall, Wanted wanted) {
  const InodeId inode = recall.inode;
  const SessionId session = session_.id();
  leases_.begin_leaving(inode);
  if (const FilePtr file = files_.find(inode)) file->only_ours = false;
  if (!recall.keep_read) {
    co_await promises_.take_back(inode);
    // Requests are still answered meanwhile: one that waits may hold a lock that the cache needs.
    co_await common_.cache->revoke(inode,
                                   leases_.knows_names(inode) ? Recalled::held_with_names : Recalled::held);
  }
  if (leases_.granted(inode) == LeaseMode::none || !session_.is_current(session)) co_return;
  co_await leases_.end_uses(inode);
  for (;;) {
    const FilePtr file = files_.find(inode);
    if (file == nullptr || !file->is_buffered() || !session_.is_current(session)) break;
    const Result<void> flushed = co_await write_back_.flush(file).result();
    if (!flushed && file->is_buffered()) co_await common_.env.executor().sleep(100ms);
  }
  if (const FilePtr file = files_.find(inode); file != nullptr && !file->locks.local_waiters.empty())
    co_await file->locks.local_waiters.send_to_leader(common_.env.now() + kWaitersSentWithin);
  co_await held_.give_back(inode, wanted);
  if (!session_.is_current(session)) co_return;
  // The next client to change the inode may give it to another owner, whose quota is another one.
  if (const FilePtr file = files_.find(inode)) file->quota.bytes = 0;
  if (recall.keep_read) {
    leases_.keep(inode, LeaseMode::read);
    clock_.changed.notify_all();
    co_return;
  }
  if (CFS_MUTANT(invalidate_skipped))
    leases_.keep(inode, leases_.granted(inode));
  else
    leases_.drop(inode);
  clock_.tick();
  clock_.changed.notify_all();
  co_await purge_guard_.tell(inode);
}

}  // namespace claudefs::client
