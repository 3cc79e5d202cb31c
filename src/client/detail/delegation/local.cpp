// Runs operations on the cached rows, with the shards' own code. Nothing here suspends.
#include "base/mutant.h"
#include "client/detail/delegation/delegations.h"
#include "meta/move_directory.h"

namespace claudefs::client {
namespace {

// Answers that may differ at the shard, which knows more than this client.
bool is_for_servers(Errc code) {
  return code == Errc::cross_device || code == Errc::busy || code == Errc::stale || code == Errc::conflict ||
         code == Errc::quota_exceeded || code == Errc::moved || code == Errc::unsupported;
}

template <class Op>
typename Op::Reply local_reply(const Buffer& encoded) {
  auto reply = wire::decode<typename Op::Reply>(encoded);
  CFS_CHECK(reply.has_value());
  return std::move(*reply);
}

// The inode that has lost its last name and is not open; else 0.
InodeId removed_by(const Operation& op, const Buffer& reply) {
  if (op.old_names.empty() || op.keeps_open) return {};
  if (op.is<meta::Rename>()) {
    const meta::RenameReply done = local_reply<meta::Rename>(reply);
    return done.replaced_nlink == 0 ? done.replaced : InodeId{};
  }
  const meta::UnlinkReply done = local_reply<meta::Unlink>(reply);
  return done.nlink == 0 ? done.inode : InodeId{};
}

}  // namespace

std::optional<Result<Buffer>> Delegations::run_query(const Operation& op) const {
  if (const auto* lease = op.as<meta::AcquireLease>()) {
    const meta::GetAttributes get{lease->inode, lease->access, lease->caller};
    return rows_.query(op.shard, meta::GetAttributes::kKind, wire::encode(get));
  }
  const auto* lookup = op.as<meta::Lookup>();
  // A plain lookup, because the rows may lack the file's extents.
  const bool strips = lookup != nullptr && !CFS_MUTANT(client_local_lookup_brings_holes);
  Result<Buffer> reply = rows_.query(op.shard, op.kind, strips ? wire::encode(*lookup) : op.body);
  if (reply && op.is<meta::ReadDirectory>()) return with_known_inodes(*op.as<meta::ReadDirectory>(), *reply);
  if (lookup == nullptr || (!reply && reply.error().code != Errc::stale)) return reply;
  // The name is known, and of the inode perhaps only the ID. Then the caller asks its shard.
  const std::optional<meta::Dentry> entry = rows_.find_entry(lookup->parent, lookup->name);
  if (!entry) return std::nullopt;
  const Delegation* held = find(entry->inode);
  if (reply && held != nullptr && held->current) return reply;
  meta::InodeReply only_id;
  only_id.inode.id = entry->inode;
  return wire::encode(only_id);
}

// Where inodes are not known, the shard's listing is the cheapest way to get them. But that would wait for
// the steps in the directory. Then the caller gets the names, and asks for these inodes together.
std::optional<Buffer> Delegations::with_known_inodes(const meta::ReadDirectory& op,
                                                     const Buffer& listing) const {
  if (!op.with_inodes) return listing;
  meta::ReadDirectoryReply page = local_reply<meta::ReadDirectory>(listing);
  bool knows_all = true;
  for (meta::ReadDirectoryReply::Entry& entry : page.entries) {
    const Delegation* held = find(entry.dentry.inode);
    if (entry.dentry.inode.shard() != op.directory.shard() || (held != nullptr && held->current)) continue;
    knows_all = false;
    entry.inode.reset();
  }
  if (knows_all) return listing;
  return steps_.touches(op.directory) ? std::optional(wire::encode(page)) : std::nullopt;
}

meta::HeldRows::Pays Delegations::payer(const Operation& op, Lacking& lacking) {
  if (leaders_.limited_at(op.shard) == meta::Hlc{}) return nullptr;
  return [this, &op, &lacking](const meta::HeldRows::Cost& cost) {
    if (const auto* write = op.as<meta::TimedWrite>(); write != nullptr && !cost.others_paid)
      return write->set_aside || allowances_.has_any_bytes(op.shard, cost.payers);
    if (allowances_.take(op.shard, cost.payers, cost.more) || CFS_MUTANT(client_makes_beyond_quota))
      return true;
    lacking.emplace(cost.payers, cost.more);
    return false;
  };
}

meta::Step Delegations::step_for(const Operation& op, const meta::Claims& claims) {
  meta::Step step{op.kind, op.body, session_.stamp(), {}};
  if (op.creates) {
    const IdGrant& ids = granted_[op.shard];
    CFS_CHECK(ids.left != 0);
    step.made = op.is<meta::MakeDirectory>() ? meta::as_directory(ids.next) : ids.next;
  }
  if (op.is<meta::Rename>() && !claims.reads.empty()) {
    step.kind = meta::MoveDirectory::kKind;
    step.body = wire::encode(meta::MoveDirectory{*op.as<meta::Rename>(), claims.reads});
  }
  return step;
}

std::optional<Result<Buffer>> Delegations::run_mutation(const Operation& op, const meta::Claims& claims,
                                                        const StoreAgain& store_again, Lacking& lacking) {
  CFS_CHECK(op.local == Operation::Local::mutation && !claims.named.empty());
  CFS_CHECK(untracked_in_flight_ == 0);
  for (const InodeId inode : claims.changes) CFS_CHECK(held_.contains(inode) && !in_flight_.contains(inode));
  meta::Step step = step_for(op, claims), spanning;
  const bool spans = spans_shards(op.shard, claims);
  Before before = before_step(op, claims);
  if (spans || step.kind != op.kind) {
    before.basis.request_kind = op.kind;
    before.basis.request = op.body;
  }
  const bool sketched = op.writes && !claims.changes.empty() && lacks_extents(claims.changes.front(), op);
  const auto* const lock = op.as<meta::SetLock>();
  std::vector<meta::FileLock> locks_before;
  if (lock != nullptr) locks_before = rows_.find_locks(lock->inode);
  rows_.set_level(session_.level());
  if (sketched) rows_.sketch_extents(claims.changes.front());
  Result<Buffer> reply =
      rows_.run(op.shard, session_.id(), step, payer(op, lacking), spans ? &spanning : nullptr);
  if (sketched) rows_.forget_extents(claims.changes.front());
  if (!reply) return is_for_servers(reply.error().code) ? std::nullopt : std::optional(std::move(reply));
  if (lock != nullptr && !local_reply<meta::SetLock>(*reply).in_the_way.empty()) return reply;

  std::vector<InodeId> inodes = claims.changes.empty() ? claims.named : claims.changes;
  policy_->on_local(op, inodes.back());
  if (step.kind == meta::MoveDirectory::kKind && !CFS_MUTANT(client_gives_path_back_early))
    inodes.insert(inodes.end(), claims.reads.begin(), claims.reads.end());
  if (op.creates) inodes.push_back(step.made);
  record_mutation(op, inodes, step.made);
  steps_.add(op.shard, std::move(spans ? spanning : step), std::move(inodes), store_again,
             after_step(op.kind, std::move(before)));
  if (lock != nullptr) follow_local_lock(*lock, std::move(locks_before));
  if (const InodeId gone = removed_by(op, *reply); gone != InodeId{}) {
    if (!steps_.has_place(gone)) evict(gone);  // else the trash still gets its content
    unlinked_.insert(gone);
  }
  if (op.creates || op.changes_names() || op.is<meta::SetXattr>()) trim();
  return reply;
}

void Delegations::follow_local_lock(const meta::SetLock& op, std::vector<meta::FileLock> before) {
  std::shared_ptr<LockSteps>& kept = held_.at(op.inode).lock_steps;
  if (kept == nullptr) kept = std::make_shared<LockSteps>();
  const std::shared_ptr<LockSteps> lock_steps = kept;  // a file that is settled may be evicted
  const std::vector<meta::FileLock> after = rows_.find_locks(op.inode);
  lock_steps->withdraw_undone(steps_, op, std::move(before), after);
  lock_listener_(op);
}

void Delegations::record_mutation(const Operation& op, const std::vector<InodeId>& inodes, InodeId created) {
  if (op.truncates_to_zero) held_.at(inodes.front()).whole = true;
  // A file that grows without a pause is never settled, and its extents would fill the memory.
  if (op.is<meta::TimedWrite>() && rows_.bytes() > kMaxRowBytes) {
    held_.at(inodes.front()).whole = false;
    rows_.forget_extents(inodes.front());
  }
  if (op.creates) {
    IdGrant& ids = granted_[op.shard];
    ++ids.next.value;
    --ids.left;
    leases_.made_here(created);
    held_[created] = {leases_.write_since(created), op.is<meta::MakeDirectory>(), true, true, true, true};
  }
  for (const InodeId inode : inodes) {
    invalidate_load(inode);
    if (const auto at = held_.find(inode); at != held_.end()) {
      ++at->second.changes;
      at->second.used = common_.env.now();
    }
  }
}

}  // namespace claudefs::client
