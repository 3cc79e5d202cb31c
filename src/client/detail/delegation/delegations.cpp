#include "client/detail/delegation/delegations.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/move_directory.h"

namespace claudefs::client {
namespace {

constexpr int kMaxAcquireAttempts = 10;  // for all that one operation needs

// What a write adds to such a file depends on where its holes are.
bool has_holes(const Inode& file) {
  return file.allocated_bytes != file.size && !CFS_MUTANT(client_overlooks_holes);
}

}  // namespace

Delegations::Delegations(Common common, ClusterSession& session, LeaseCache& leases, ShardLeaders& leaders,
                         Allowances& allowances, ScanDetector& scans)
    : common_(common),
      session_(session),
      leases_(leases),
      leaders_(leaders),
      allowances_(allowances),
      steps_(
          common,
          [this](ShardId shard, meta::ApplySteps batch) {
            return session_.apply_steps(shard, std::move(batch));
          },
          [this](InodeId inode) { settled(inode); }, &session.refusal()),
      policy_(common.options.random_delegation ? make_random_policy(common.env, scans)
                                               : std::make_unique<DelegationPolicy>(common.env, scans)) {
  session.set_filter(this);
}

bool Delegations::is_enabled(ShardId shard) const {
  if (session_.names() != NameSync::fast || untracked_in_flight_ != 0 || !common_.scope.accepting())
    return false;
  if (!session_.may_buffer()) return false;
  const auto granted = granted_.find(shard);
  return granted == granted_.end() || common_.env.now() >= granted->second.not_before;
}

// After a change from names=fast to names=sync, requests wait behind the steps that are left, as before.
bool Delegations::disable_if_drained() {
  if (session_.names() != NameSync::sync || !steps_.empty() || !loading_.empty()) return false;
  if (!held_.empty()) evict_all();  // from now on nothing keeps it up to date
  return true;
}

const Delegations::Delegation* Delegations::find(InodeId inode) const {
  const auto at = held_.find(inode);
  if (at == held_.end() || in_flight_.contains(inode)) return nullptr;
  return leases_.write_since(inode) == at->second.since ? &at->second : nullptr;
}

bool Delegations::covers(InodeId inode, const Operation& op) const {
  const Delegation* held = find(inode);
  if (held == nullptr) return false;
  if (op.needs == Needs::locks) return held->locks;
  if (op.needs == Needs::contents) return held->whole;
  if (!held->current) return false;
  if (op.needs == Needs::xattrs) return held->xattrs;
  if (!lacks_extents(inode, op)) return true;
  // Other clients may wait for the quota that becomes free.
  const bool frees_space = op.punches || op.is<meta::SetAttributes>();
  if (frees_space && leaders_.limited_at(inode.shard()) != meta::Hlc{}) return false;
  const std::optional<Inode> now = rows_.find_inode(inode);
  return now && !has_holes(*now);
}

bool Delegations::lacks_extents(InodeId file, const Operation& op) const {
  // Not find(): the lease may have run out since the caller has checked it.
  const auto held = held_.find(file);
  CFS_CHECK(held != held_.end());
  if (!op.writes || held->second.whole) return false;
  const std::optional<Inode> now = rows_.find_inode(file);
  return !now || op.needs_extents(now->size);
}

std::optional<DelegationMiss> Delegations::first_miss(const Operation& op, const meta::Claims& claims) const {
  const auto miss_of = [&](InodeId inode) -> std::optional<DelegationMiss> {
    if (covers(inode, op)) return std::nullopt;
    const Delegation* held = find(inode);
    return DelegationMiss{.op = op,
                          .inode = inode,
                          .is_target = op.changes_names() && std::ranges::count(claims.named, inode) == 0,
                          .is_delegated = held != nullptr,
                          .is_stale = held != nullptr && !held->current,
                          .queue_is_busy = !steps_.empty()};
  };
  if (const auto* lookup = op.as<meta::Lookup>()) return miss_of(lookup->parent);
  for (const std::vector<InodeId>* inodes : {&claims.changes, &claims.reads})
    for (const InodeId inode : *inodes)
      if (auto miss = miss_of(inode)) return miss;
  return std::nullopt;
}

// An unlock acquires nothing new: others may wait for it, and only the shard can wake them.
bool Delegations::may_acquire(const DelegationMiss& miss, bool first_attempt) const {
  const Operation& op = miss.op;
  if (miss.is_stale || op.changes_names() || op.creates || op.locks || op.is<meta::Lookup>()) return true;
  if (!first_attempt) return false;
  if (op.truncates_to_zero || op.attributes_only) return true;
  // Clients that write to one file together do so without its lease, and a recall waits for this commit.
  return op.writes && !miss.is_delegated && leases_.write_since(miss.inode) != 0 &&
         !leases_.is_leaving(miss.inode);
}

bool Delegations::may_queue(const Operation& op, const meta::Claims& claims,
                            const StoreAgain& store_again) const {
  if (store_again.bytes > kMaxQueuedCommit) return false;
  if (store_again.is_copy && steps_.is_any_silent()) return false;  // it would block all other shards
  // The shard purges a file without a recall if it was not open when it lost its name. But a commit in its
  // reserved slot reaches the shard before the unlink.
  const auto* write = op.as<meta::TimedWrite>();
  if (op.changes_names() || (write != nullptr && steps_.has_place_in_order(write->inode))) return true;
  return std::ranges::none_of(claims.changes, [this](InodeId inode) { return has_unlinked(inode); });
}

bool Delegations::reserve_slot(InodeId file, u64 from, u64 bytes) {
  const Delegation* held = find(file);
  if (held == nullptr || !held->current || held->directory || !is_enabled(file.shard())) return false;
  const std::optional<Inode> now = rows_.find_inode(file);
  if (!now || has_unlinked(file) || (!held->whole && from < now->size && has_holes(*now))) return false;
  if (bytes > kMaxQueuedCommit || steps_.is_full() || steps_.has_place(file)) return false;
  // During an upgrade a shard takes no steps. Only its first ids tell that it does.
  if (granted_[file.shard()].next == InodeId{} && !CFS_MUTANT(client_step_before_upgrade)) return false;
  steps_.keep_place(file, bytes);
  return true;
}

bool Delegations::has_slot(const Operation& op) const {
  const auto* write = op.as<meta::TimedWrite>();
  return write != nullptr && steps_.has_place(write->inode);
}

Task<Result<void>> Delegations::flush(InodeId inode) {
  const Result<void> flushed = co_await flush().result();
  if (loss_is_known(inode)) co_return fail(lost_with_session());
  co_return flushed;
}

std::vector<InodeId> Delegations::drop_all() {
  allowances_.drop_all();
  evict_all();
  policy_->clear();
  unlinked_.clear();
  files_.clear();
  common_.recorder.erase_below(RecordKind::file_basis, UINT64_MAX);
  common_.recorder.losses_changed();
  std::vector<InodeId> lost = steps_.drop_all();
  lost_.insert(lost.begin(), lost.end());
  return lost;
}

Task<Result<Buffer>> Delegations::execute(const Operation& op, cluster::RequestId id,
                                          StoreAgain store_again) {
  // What is done under a new session must not be a retry of what the old one was asked for.
  const auto has_expired = [&] { return id.sequence != 0 && !session_.is_current(id.session); };
  if (has_expired()) co_return fail(Errc::fenced, "the session has expired");
  if (!conflicts_.empty() || !lost_locks_.empty()) co_await report_conflict(op);
  if (op.is<meta::TakeAllowance>())
    co_return co_await session_.send_to_servers(op.shard, op.kind, id, op.body).result();
  if (disable_if_drained()) {
    // The inodes of this change are not looked up, to save the work. So if the volume changes to names=fast,
    // nothing is held until it has ended.
    std::optional<Counted> untracked;
    if (id.sequence != 0) untracked.emplace(untracked_in_flight_);
    co_return co_await session_.send_to_servers(op.shard, op.kind, id, op.body).result();
  }
  follow_limits(op.shard);
  std::optional<meta::Claims> claims = claims_of(op);
  // Later operations wait for a reserved slot, so its commit must not wait for anything behind them.
  const bool may_wait = !has_slot(op);
  bool local = op.local != Operation::Local::never;
  if (local && may_wait && store_again.is_awaited)
    local = policy_->should_queue_sync(!steps_.are_all_awaited());
  for (int attempt = 0; local && attempt < kMaxAcquireAttempts && claims && is_enabled(op.shard); ++attempt) {
    if (spans_shards(op.shard, *claims) && !may_span(op, *claims)) break;
    if (const std::optional<DelegationMiss> miss = first_miss(op, *claims)) {
      if (!may_wait || !may_acquire(*miss, attempt == 0)) break;
      const std::optional<DelegationBatch> batch = policy_->should_acquire(*miss);
      if (!batch) break;
      local = co_await acquire(*miss, *batch);
    } else if (op.local == Operation::Local::query) {
      if (std::optional<Result<Buffer>> reply = run_query(op)) co_return std::move(*reply);
      break;
    } else if (may_wait && steps_.is_full()) {
      // An unresponsive shard keeps the queue full. Then the servers execute changes in other shards.
      local = co_await steps_.room();
    } else if (const std::optional<ShardId> at = lacks_ids(op.shard, *claims); at && may_wait) {
      local = (co_await get_ids(*at).result()).has_value();
    } else {
      if (!may_queue(op, *claims, store_again)) break;
      if (const auto* made = op.as<meta::MakeDirectory>(); made && policy_->should_spread(made->parent))
        break;
      Lacking lacking;
      if (std::optional<Result<Buffer>> reply = run_mutation(op, *claims, store_again, lacking))
        co_return std::move(*reply);
      if (!lacking || !may_wait) break;
      local = co_await allowances_.get(op.shard, lacking->first, lacking->second);
    }
    if (has_expired()) co_return fail(Errc::fenced, "the session has expired");
    claims = claims_of(op);  // other changes may have ended while this one waited
  }
  if (store_again.only_local) co_return fail(Errc::locked);
  co_return co_await send(op, id, std::move(claims)).result();
}

bool Delegations::spans_shards(ShardId shard, const meta::Claims& claims) {
  return std::ranges::any_of(claims.changes, [shard](InodeId inode) { return inode.shard() != shard; });
}

bool Delegations::moves_directory(const meta::Rename& rename) const {
  const std::optional<meta::Dentry> moved = known_entry(rename.old_parent, rename.old_name);
  if (!moved || moved->type != FileType::directory) return false;
  const std::optional<Inode> from = rows_.find_inode(rename.old_parent),
                             to = rows_.find_inode(rename.new_parent);
  return !from || !to || directory_of(*from) != directory_of(*to);
}

std::vector<InodeId> Delegations::path_of(const meta::Rename& move) {
  if (renames_in_flight_ != 0 && !CFS_MUTANT(client_moves_beside_servers)) return {};
  return meta::path_of_move(move, [this](InodeId directory) -> std::optional<Inode> {
    if (find(directory) != nullptr) return rows_.find_inode(directory);
    const Inode* known = policy_->is_contended(directory) ? nullptr : leases_.attributes(directory);
    return known == nullptr ? std::nullopt : std::optional(*known);
  });
}

bool Delegations::may_span(const Operation& op, const meta::Claims& claims) {
  if (steps_.is_any_silent()) return false;  // more shards would have to wait for that one
  if (op.is<meta::Rename>() && moves_directory(*op.as<meta::Rename>())) return false;
  for (const InodeId inode : claims.changes) follow_limits(inode.shard());
  return std::ranges::all_of(claims.changes, [this](InodeId inode) { return is_enabled(inode.shard()); });
}

// Only its ids tell that a shard takes steps.
std::optional<ShardId> Delegations::lacks_ids(ShardId shard, const meta::Claims& claims) {
  if (granted_[shard].left == 0) return shard;
  for (const InodeId inode : claims.changes)
    if (inode.shard() != shard && granted_[inode.shard()].next == InodeId{}) return inode.shard();
  return std::nullopt;
}

// A shard claims only its own inodes, but a local operation needs all. A directory move reads its path.
std::optional<meta::Claims> Delegations::claims_of(const Operation& op) {
  if (const auto* lease = op.as<meta::AcquireLease>())
    return meta::Claims{.reads = {lease->inode}, .named = {lease->inode}};
  std::optional<meta::Claims> claims =
      op.old_names.empty() ? rows_.claims(op.shard, op.kind, op.body) : meta::Claims();
  if (!claims || !op.changes_names() || op.creates) return claims;
  for (const auto& [directory, name] : op.old_names) claims->named.push_back(directory);
  claims->changes = claims->named;
  bool of_directory = false;
  for (const auto& [directory, name] : op.old_names)
    if (const auto entry = name.empty() ? std::nullopt : rows_.find_entry(directory, name)) {
      claims->changes.push_back(entry->inode);
      of_directory |= entry->type == FileType::directory;
    }
  if (op.is<meta::Rename>() && of_directory && !spans_shards(op.shard, *claims))
    claims->reads = path_of(*op.as<meta::Rename>());
  return claims;
}

void Delegations::follow_limits(ShardId shard) {
  const meta::Hlc now = leaders_.limited_at(shard);
  if (std::exchange(limits_seen_[shard], now) == now) return;
  for (auto& [inode, held] : held_)
    if (inode.shard() == shard) held.current = false;
}

}  // namespace claudefs::client
