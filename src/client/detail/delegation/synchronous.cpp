// Sends operations to the servers, behind the queued ones, and keeps the cached rows current.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/delegation/delegations.h"
#include "meta/names.h"
#include "meta/ordered_create.h"

namespace claudefs::client {
namespace {

// True if the request is only about inodes of its own shard, so that it need not wait for other shards.
bool may_overtake(const Operation& op, const std::optional<meta::Claims>& claims) {
  if (!claims || (op.changes_names() && !op.creates)) return false;  // a name may lead to any shard
  const auto is_here = [&op](InodeId inode) { return inode.shard() == op.shard; };
  return std::ranges::all_of(claims->changes, is_here) && std::ranges::all_of(claims->named, is_here);
}

// Of these inodes the answer to a lookup or listing keeps only the ids. Then the caller asks for them.
Result<Buffer> without_attributes(const Operation& op, const Buffer& reply,
                                  const std::vector<InodeId>& inodes) {
  if (op.is<meta::Lookup>()) {
    TRY_ASSIGN(const meta::InodeReply found, wire::decode<meta::InodeReply>(reply));
    if (!std::ranges::binary_search(inodes, found.inode.id)) return reply;
    meta::InodeReply only_id;
    only_id.inode.id = found.inode.id;
    return wire::encode(only_id);
  }
  TRY_ASSIGN(meta::ReadDirectoryReply page, wire::decode<meta::ReadDirectoryReply>(reply));
  for (meta::ReadDirectoryReply::Entry& entry : page.entries)
    if (std::ranges::binary_search(inodes, entry.dentry.inode)) entry.inode.reset();
  return wire::encode(page);
}

}  // namespace

// A change that servers execute. Until it has ended, nothing is answered here about the inodes that it
// changes.
class Delegations::SynchronousChange {
 public:
  SynchronousChange(Delegations& held, const meta::Claims& claims) : held_(held), inodes_(claims.changes) {
    for (const InodeId inode : claims.named)
      if (std::ranges::find(inodes_, inode) == inodes_.end()) inodes_.push_back(inode);
    for (const InodeId inode : inodes_) {
      held_.in_flight_.insert(inode);
      held_.invalidate_load(inode);
    }
  }
  SynchronousChange(const SynchronousChange&) = delete;
  SynchronousChange& operator=(const SynchronousChange&) = delete;
  ~SynchronousChange() {
    for (const InodeId inode : inodes_) {
      const auto at = held_.in_flight_.find(inode);
      CFS_CHECK(at != held_.in_flight_.end());
      held_.in_flight_.erase(at);
    }
  }

 private:
  Delegations& held_;
  std::vector<InodeId> inodes_;
};

// True if the servers must have all changes before they get this request.
bool Delegations::must_flush_before(const Operation& op, bool changes,
                                    const std::optional<meta::Claims>& claims) const {
  if (steps_.empty()) return false;
  if (changes || op.reads_unnamed) return true;
  if (op.returns_entries && !claims) return true;
  if (const auto* read = op.as<meta::GetExtents>())
    return steps_.touches(read->inode) && !steps_.only_locks(read->inode);
  return claims &&
         std::ranges::any_of(claims->named, [this](InodeId inode) { return steps_.touches(inode); });
}

Task<Result<void>> Delegations::flush_before(const Operation& op, const std::optional<meta::Claims>& claims) {
  auto ahead = has_slot(op)               ? steps_.flush_before_place(op.as<meta::TimedWrite>()->inode)
               : may_overtake(op, claims) ? steps_.flush_before(op.shard)
                                          : steps_.flush();
  const Result<void> flushed = co_await std::move(ahead).result();
  // This request itself was not sent: the caller sends it again with the new session.
  if (!flushed && flushed.error().code == Errc::io_error)
    co_return fail(Errc::fenced, "the session has expired");
  co_return flushed;
}

// In a shared directory each create follows the previous file's content. Sent together, they share a round
// trip and a log flush. Returns the batch's sequence number, or 0 if the operation must wait for the queue.
u64 Delegations::start_batch_before(const Operation& op) {
  const auto* create = op.as<meta::Create>();
  if (create == nullptr || session_.level() < meta::kOrderedCreateLevel) return 0;
  // The leader checks the directory before the batch is applied.
  if (steps_.touches(create->parent) || !steps_.try_send_all(op.shard)) return 0;
  return session_.batch_under_way(op.shard);
}

Task<Result<Buffer>> Delegations::create_after(u64 batch, const Operation& op, cluster::RequestId id,
                                               const std::optional<meta::Claims>& claims) {
  CFS_PROBE(client_create_pipelined, "a create is sent right behind a batch");
  const Buffer ordered = wire::encode(meta::OrderedCreate{*op.as<meta::Create>(), batch});
  Result<Buffer> reply = co_await session_.send_to_servers(op.shard, op.kind, id, ordered).result();
  if (reply || reply.error().code != Errc::conflict) co_return reply;
  CFS_PROBE(client_create_too_early, "a create has overtaken its batch, and is sent again");
  const Result<void> flushed = co_await flush_before(op, claims).result();
  if (flushed) co_return co_await session_.send_to_servers(op.shard, op.kind, id, op.body).result();
  // A delayed copy may have been applied. Then the next session must not create the file again.
  if (flushed.error().code == Errc::fenced)
    reply = co_await session_.send_to_servers(op.shard, op.kind, id, ordered).result();
  if (reply || reply.error().code != Errc::conflict) co_return reply;
  co_return fail(flushed.error());
}

// Each fragment has a copy of its directory's mode, owner and access lists. The servers change these, too,
// and recall nothing from the client that asks for it.
void Delegations::claim_fragments(const Operation& op, meta::Claims& claims) const {
  if (!op.sets_permissions || CFS_MUTANT(client_fragment_keeps_old_rights)) return;
  for (const auto& [fragment, directory] : fragments_)
    if (directory == claims.named.front()) claims.changes.push_back(fragment);
}

Task<Result<Buffer>> Delegations::resend(const Operation& op, cluster::RequestId id) {
  CFS_CHECK(id.sequence != 0);
  if (!session_.is_current(id.session)) co_return fail(Errc::fenced, "the session has expired");
  const std::optional<meta::Claims> claims = claims_of(op);
  Result<Buffer> reply = co_await send(op, id, claims).result();
  // The answer may be that of the first attempt, and older than steps that came since.
  if (claims)
    for (const InodeId inode : claims->changes) evict(inode);
  co_return reply;
}

Task<Result<Buffer>> Delegations::send(const Operation& op, cluster::RequestId id,
                                       std::optional<meta::Claims> claims) {
  const bool changes = id.sequence != 0;
  if (changes && claims) claim_fragments(op, *claims);
  std::optional<SynchronousChange> in_flight;
  if (changes && claims) in_flight.emplace(*this, *claims);
  std::optional<Counted> renaming;
  if (op.is<meta::Rename>()) renaming.emplace(renames_in_flight_);
  std::vector<InodeId> overtaken;  // the answer may show these as they were before the steps
  u64 batch = 0;
  if (must_flush_before(op, changes, claims)) {
    batch = start_batch_before(op);
    if (batch == 0) co_await flush_before(op, claims);
  } else if (op.returns_entries) {
    overtaken = steps_.touched();
  }
  const u64 started = leases_.now();
  auto request = batch != 0 ? create_after(batch, op, id, claims)
                            : session_.send_to_servers(op.shard, op.kind, id, op.body);
  Result<Buffer> reply = co_await std::move(request).result();
  // Perhaps this client itself has the rest of the quota.
  if (!reply && reply.error().code == Errc::quota_exceeded && co_await allowances_.give_back_all())
    reply = co_await session_.send_to_servers(op.shard, op.kind, id, op.body).result();
  in_flight.reset();
  std::vector<EntryChange> entries;
  if (reply && op.changes_names())
    entries = entries_changed_by(op, *reply, std::bind_front(&Delegations::known_entry, this));
  if (reply && claims && op.is<meta::Rename>() && entries.empty()) {
    const SynchronousChange still(*this, *claims);
    entries = (co_await fetch_entries(op).result()).value_or(entries);
  }
  // A commit in its queue slot comes before the steps that wait.
  if (reply && op.is<meta::CommitWrite>() && claims && session_.is_current(id.session))
    if (const auto file = files_.find(claims->named.front()); file != files_.end()) {
      file->second.data_version += op.attributes_only ? 0 : 1;
      record_basis(file->first);
    }
  if (changes) follow(op, claims, reply, entries);
  if (reply && op.is<meta::Create>() && session_.is_current(id.session))
    if (const auto created = wire::decode<meta::InodeReply>(*reply)) adopt_file(started, created->inode);
  if (reply && !overtaken.empty() && !CFS_MUTANT(client_listing_shows_old_inodes))
    co_return without_attributes(op, *reply, overtaken);
  co_return reply;
}

// Asks the shards what the two names of a rename lead to now. That is cheaper than to forget a large
// directory and list it again.
Task<Result<std::vector<EntryChange>>> Delegations::fetch_entries(const Operation& op) {
  std::vector<EntryChange> out;
  // Decided once: a directory that stays cached must learn of both names.
  std::set<InodeId> refreshed;
  for (const auto& [directory, name] : op.old_names)
    if (const auto known = rows_.find_inode(directory); known && policy_->should_refresh(*known))
      refreshed.insert(directory);
  for (const auto& [directory, name] : op.old_names) {
    if (!refreshed.contains(directory)) continue;
    const meta::ReadDirectory read{
        .directory = directory, .after_cookie = meta::cookie_of(name) - 1, .entries_max = 1};
    const Buffer reply = co_await session_.send_to_servers(directory.shard(), meta::ReadDirectory::kKind, {},
                                                           wire::encode(read));
    const meta::ReadDirectoryReply page = co_await wire::decode<meta::ReadDirectoryReply>(reply);
    out.push_back({directory, {name}});
    if (page.entries.empty() || meta::cookie_of(page.entries.front().dentry.name) != meta::cookie_of(name))
      continue;
    if (page.entries.front().dentry.name != name)
      co_return fail(Errc::conflict, "another name has the same hash");
    out.back().now = page.entries.front().dentry;
  }
  co_return out;
}

// Keeps what is known right after servers have changed it.
void Delegations::follow(const Operation& op, const std::optional<meta::Claims>& claims,
                         const Result<Buffer>& reply, const std::vector<EntryChange>& entries) {
  if (const auto* reads = op.as<meta::NoteAccessed>()) return follow_access_times(*reads);
  if (const auto* lock = op.as<meta::SetLock>()) return follow_lock(*lock, reply);
  if (!claims) return;
  if (op.is<meta::CreateUnnamed>()) return policy_->on_synchronous(claims->named.front());
  if (!reply && !is_retryable(reply.error().code) && reply.error().code != Errc::fenced)
    return;  // nothing was changed
  if (reply && op.is<meta::CommitWrite>() && follow_commit(*reply)) return;
  if (op.changes_names())
    for (const InodeId directory : claims->named) policy_->on_synchronous(directory);
  if (op.changes_names()) evict_targets(op, reply);
  // To forget a directory would cost a listing of all of it.
  std::vector<InodeId> kept;
  for (const EntryChange& change : entries) {
    if (op.is<meta::MakeDirectory>()) policy_->on_new_directory(change.now.inode);
    if (follow_entry(change)) kept.push_back(change.directory);
  }
  for (const std::vector<InodeId>* inodes : {&claims->changes, &claims->named})
    for (const InodeId inode : *inodes) {
      if (std::ranges::find(kept, inode) != kept.end()) continue;
      if (const Delegation* held = find(inode); held != nullptr && held->directory)
        policy_->on_synchronous(inode, held->changes);
      evict(inode);
    }
}

// The answer has the whole inode, and a commit changes no locks. So a database goes on locking its file here.
bool Delegations::follow_commit(const Buffer& reply) {
  const Result<meta::InodeReply> now = wire::decode<meta::InodeReply>(reply);
  if (!now || has_unlinked(now->inode.id)) return false;
  const InodeId file = now->inode.id;
  // With other changes under way, nobody knows which one is the last.
  if (find(file) == nullptr || steps_.touches(file) || loading_.contains(file)) return false;
  // A new mode changes the access list, and a new owner takes the capability away.
  const std::optional<Inode> before = rows_.find_inode(file);
  if (!before || before->flags != now->inode.flags) return false;
  if ((before->flags & meta::kHasAccessAcl) != 0 && before->mode != now->inode.mode) return false;
  held_.at(file).whole = false;
  rows_.forget_extents(file);
  rows_.put_inode(now->inode);
  return true;
}

// The inodes behind the names have changed, too. The claims lack them where the directory was not known.
void Delegations::evict_targets(const Operation& op, const Result<Buffer>& reply) {
  // The answer to an exchange does not name the inode that had the new name.
  const bool hides_inode =
      op.exchanges && !knows_entries(op.new_name->first) && !CFS_MUTANT(client_exchange_leaves_old_inode);
  if (!reply || hides_inode) {  // nobody knows which
    std::vector<InodeId> all;
    for (auto& [inode, held] : held_) {
      if (!steps_.touches(inode)) all.push_back(inode);
      if (held.directory) held.current = false;  // it may have another parent
    }
    for (const auto& [inode, loading] : loading_) loading->invalidated = true;
    for (const InodeId inode : all) evict(inode);
  } else if (op.is<meta::Rename>()) {
    if (const Result<meta::RenameReply> done = wire::decode<meta::RenameReply>(*reply)) {
      evict(done->moved);
      evict(done->replaced);
    }
  } else if (!op.old_names.empty()) {
    if (const Result<meta::UnlinkReply> done = wire::decode<meta::UnlinkReply>(*reply)) evict(done->inode);
  }
}

// A read lease keeps the entries right. But while servers do other changes, nobody knows which is the last.
bool Delegations::knows_entries(InodeId directory) const {
  const auto held = held_.find(directory);
  return held != held_.end() && !in_flight_.contains(directory) &&
         leases_.has_lasted(directory, held->second.since);
}

std::optional<meta::Dentry> Delegations::known_entry(InodeId directory, const std::string& name) const {
  if (!knows_entries(directory)) return std::nullopt;
  return rows_.find_entry(directory, name).value_or(meta::Dentry{name});
}

// The directory's other entries are still known; its attributes are not.
bool Delegations::follow_entry(const EntryChange& change) {
  if (!knows_entries(change.directory)) return false;
  rows_.remove_entry(change.directory, change.now.name);
  if (change.now.inode != InodeId{}) rows_.put_entry(change.directory, change.now);
  held_.at(change.directory).current = false;
  return true;
}

// Who waits for a lock hears from the shard that it is free. So locks of a file that somebody waits for stay
// there.
void Delegations::follow_lock(const meta::SetLock& op, const Result<Buffer>& reply) {
  if (const auto held = held_.find(op.inode); held != held_.end()) held->second.locks = false;
  policy_->on_synchronous(op.inode);
  if (!reply) return;
  const Result<meta::SetLockReply> outcome = wire::decode<meta::SetLockReply>(*reply);
  if (outcome && outcome->in_the_way.empty())
    lock_listener_(op);
  else if (outcome && op.waits)
    policy_->on_refused(op.inode);
}

void Delegations::follow_access_times(const meta::NoteAccessed& op) {
  for (const meta::NoteAccessed::Read& read : op.reads)
    if (std::optional<Inode> inode = rows_.find_inode(read.inode); inode && inode->accessed < read.at) {
      inode->accessed = read.at;
      rows_.put_inode(*inode);
    }
}

}  // namespace claudefs::client
