// What HeldInodes does when the servers execute a change: it sends the request behind its own steps, and
// keeps what it knows right.
#include <algorithm>

#include "base/mutant.h"
#include "client/detail/delegation/held_inodes.h"
#include "client/detail/replay/request_kinds.h"
#include "meta/names.h"

namespace claudefs::client {
namespace {

constexpr u64 kEntriesWorthAsking = 256;  // a smaller directory is cheaper to list again

bool shows_entries(u16 kind) { return kind == meta::Lookup::kKind || kind == meta::ReadDirectory::kKind; }

// Of these inodes the answer to a lookup or listing keeps only the ids. Then the caller asks for them.
Result<Buffer> without_attributes(u16 kind, const Buffer& reply, const std::vector<InodeId>& inodes) {
  if (kind == meta::Lookup::kKind) {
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
class HeldInodes::ChangeElsewhere {
 public:
  ChangeElsewhere(HeldInodes& held, const meta::Claims& claims) : held_(held), inodes_(claims.changes) {
    for (const InodeId inode : claims.named)
      if (std::ranges::find(inodes_, inode) == inodes_.end()) inodes_.push_back(inode);
    for (const InodeId inode : inodes_) {
      held_.elsewhere_.insert(inode);
      if (const auto at = held_.loading_.find(inode); at != held_.loading_.end())
        at->second->disturbed = true;
    }
  }
  ChangeElsewhere(const ChangeElsewhere&) = delete;
  ChangeElsewhere& operator=(const ChangeElsewhere&) = delete;
  ~ChangeElsewhere() {
    for (const InodeId inode : inodes_) held_.elsewhere_.erase(held_.elsewhere_.find(inode));
  }

 private:
  HeldInodes& held_;
  std::vector<InodeId> inodes_;
};

// True if the servers must have all changes before they get this request.
bool HeldInodes::comes_behind(u16 kind, bool changes, const std::optional<meta::Claims>& claims) const {
  if (steps_.empty()) return false;
  // These may show what they do not name.
  if (changes || kind == meta::TestLock::kKind || kind == meta::ListTrash::kKind) return true;
  if (shows_entries(kind) && !claims) return true;
  return claims &&
         std::ranges::any_of(claims->named, [this](InodeId inode) { return steps_.touches(inode); });
}

// Each fragment has a copy of its directory's mode, owner and access lists. The servers change these, too,
// and recall nothing from the client that asks for it.
void HeldInodes::claim_fragments(u16 kind, meta::Claims& claims) const {
  if ((kind != meta::SetAttributes::kKind && !is_of_xattrs(kind)) ||
      CFS_MUTANT(client_fragment_keeps_old_rights,
                 "client: after its own chmod it judges by a fragment's old mode"))
    return;
  for (const auto& [fragment, directory] : fragments_)
    if (directory == claims.named.front()) claims.changes.push_back(fragment);
}

// True if the request is only about inodes of its own shard, so that it need not wait for steps of others.
bool HeldInodes::may_overtake(ShardId shard, u16 kind, const std::optional<meta::Claims>& claims) const {
  // These change what is behind a name, wherever it is.
  if (kind == meta::Unlink::kKind || kind == meta::RemoveDirectory::kKind || kind == meta::Rename::kKind ||
      kind == meta::Link::kKind || !claims)
    return false;
  const auto is_here = [shard](InodeId inode) { return inode.shard() == shard; };
  return std::ranges::all_of(claims->changes, is_here) && std::ranges::all_of(claims->named, is_here);
}

Task<Result<Buffer>> HeldInodes::pass_to_servers(ShardId shard, u16 kind, cluster::RequestId id,
                                                 Buffer body) {
  if (id.session != session_.id()) co_return fail(Errc::fenced, "the session has expired");
  const std::optional<meta::Claims> claims = claims_of(shard, kind, body);
  Result<Buffer> reply = co_await send(shard, kind, id, body, claims).result();
  // The answer may be that of the first attempt, and older than steps that came since.
  if (claims)
    for (const InodeId inode : claims->changes) forget(inode);
  co_return reply;
}

Task<Result<Buffer>> HeldInodes::send(ShardId shard, u16 kind, cluster::RequestId id, Buffer body,
                                      std::optional<meta::Claims> claims) {
  const bool changes = id.sequence != 0;
  if (changes && claims) claim_fragments(kind, *claims);
  std::optional<ChangeElsewhere> elsewhere;
  if (changes && claims) elsewhere.emplace(*this, *claims);
  std::optional<Counted> renaming;
  if (kind == meta::Rename::kKind) renaming.emplace(renames_elsewhere_);
  std::vector<InodeId> overtaken;  // the answer may show these as they were before the steps
  if (comes_behind(kind, changes, claims)) {
    auto ahead = has_place(kind, claims)             ? steps_.flush_before_place(claims->changes.front())
                 : may_overtake(shard, kind, claims) ? steps_.flush_before(shard)
                                                     : steps_.flush();
    const Result<void> flushed = co_await std::move(ahead).result();
    // This request itself was not sent: the caller sends it again with the new session.
    if (!flushed && flushed.error().code == Errc::io_error)
      co_return fail(Errc::fenced, "the session has expired");
    co_await Result<void>(flushed);
  } else if (shows_entries(kind)) {
    overtaken = steps_.touched();
  }
  Result<Buffer> reply = co_await session_.send_to_servers(shard, kind, id, body).result();
  // Perhaps this client itself has the rest of the quota.
  if (!reply && reply.error().code == Errc::quota_exceeded && co_await allowances_.give_back_all())
    reply = co_await session_.send_to_servers(shard, kind, id, body).result();
  elsewhere.reset();
  std::vector<EntryChange> entries;
  if (reply && changes_names(kind))
    entries = entries_changed_by(kind, body, *reply, std::bind_front(&HeldInodes::known_entry, this));
  if (reply && claims && kind == meta::Rename::kKind && entries.empty()) {
    const ChangeElsewhere still(*this, *claims);
    entries = (co_await ask_for_entries(kind, body).result()).value_or(entries);
  }
  // A commit in its queue slot comes before the steps that wait.
  if (reply && kind == meta::CommitWrite::kKind && claims && id.session == session_.id())
    if (const auto file = files_.find(claims->named.front()); file != files_.end())
      file->second.data_version += sets_only_attributes(kind, body) ? 0 : 1;
  if (changes) follow(kind, body, claims, reply, entries);
  if (reply && !overtaken.empty() &&
      !CFS_MUTANT(client_listing_shows_old_inodes,
                  "client: a listing shows inodes without their last changes"))
    co_return without_attributes(kind, *reply, overtaken);
  co_return reply;
}

// Asks the shards what the two names of a rename lead to now. That is cheaper than to forget a large
// directory and list it again.
Task<Result<std::vector<EntryChange>>> HeldInodes::ask_for_entries(u16 kind, Buffer body) {
  std::vector<EntryChange> out;
  for (const auto& [directory, name] : names_changed_by(kind, body)) {
    const std::optional<Inode> known = rows_.find_inode(directory);
    if (!known || (known->size < kEntriesWorthAsking && !is_split(*known) && !is_fragment(*known))) continue;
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
void HeldInodes::follow(u16 kind, const Buffer& body, const std::optional<meta::Claims>& claims,
                        const Result<Buffer>& reply, const std::vector<EntryChange>& entries) {
  if (kind == meta::NoteAccessed::kKind) return note_accessed(body);
  if (kind == meta::SetLock::kKind && claims) return follow_lock(body, claims->changes.front());
  if (!claims) return;
  if (kind == meta::CreateUnnamed::kKind) return worth_.changed(claims->named.front());
  if (!reply && !is_retryable(reply.error().code) && reply.error().code != Errc::fenced)
    return;  // nothing was changed
  if (reply && kind == meta::CommitWrite::kKind && follow_commit(*reply)) return;
  if (changes_names(kind))
    for (const InodeId directory : claims->named) worth_.changed(directory);
  if (changes_names(kind)) forget_behind(kind, body, reply);
  // To forget a directory would cost a listing of all of it.
  std::vector<InodeId> kept;
  for (const EntryChange& change : entries) {
    if (kind == meta::MakeDirectory::kKind) worth_.made(change.now.inode);
    if (follow_entry(change)) kept.push_back(change.directory);
  }
  for (const std::vector<InodeId>* inodes : {&claims->changes, &claims->named})
    for (const InodeId inode : *inodes) {
      if (std::ranges::find(kept, inode) != kept.end()) continue;
      if (const Held* held = find(inode); held != nullptr && held->directory)
        worth_.changed(inode, held->steps);
      forget(inode);
    }
}

// The answer has the whole inode, and a commit changes no locks. So a database goes on locking its file here.
bool HeldInodes::follow_commit(const Buffer& reply) {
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
void HeldInodes::forget_behind(u16 kind, const Buffer& body, const Result<Buffer>& reply) {
  // The answer to an exchange does not name the inode that had the new name.
  const std::optional<InodeId> target = exchanges_into(kind, body);
  const bool hides_inode =
      target && !knows_entries(*target) &&
      !CFS_MUTANT(client_exchange_leaves_old_inode, "client: it keeps an inode that an exchange has moved");
  if (!reply || hides_inode) {  // nobody knows which
    std::vector<InodeId> all;
    for (auto& [inode, held] : held_) {
      if (!steps_.touches(inode)) all.push_back(inode);
      if (held.directory) held.current = false;  // it may have another parent
    }
    for (const auto& [inode, loading] : loading_) loading->disturbed = true;
    for (const InodeId inode : all) forget(inode);
  } else if (kind == meta::Rename::kKind) {
    if (const Result<meta::RenameReply> done = wire::decode<meta::RenameReply>(*reply)) {
      forget(done->moved);
      forget(done->replaced);
    }
  } else if (kind == meta::Unlink::kKind || kind == meta::RemoveDirectory::kKind) {
    if (const Result<meta::UnlinkReply> done = wire::decode<meta::UnlinkReply>(*reply)) forget(done->inode);
  }
}

// A read lease keeps the entries right. But while servers do other changes, nobody knows which is the last.
bool HeldInodes::knows_entries(InodeId directory) const {
  const auto held = held_.find(directory);
  return held != held_.end() && !elsewhere_.contains(directory) &&
         leases_.has_lasted(directory, held->second.since);
}

std::optional<meta::Dentry> HeldInodes::known_entry(InodeId directory, const std::string& name) const {
  if (!knows_entries(directory)) return std::nullopt;
  return rows_.find_entry(directory, name).value_or(meta::Dentry{name});
}

// The directory's other entries are still known; its attributes are not.
bool HeldInodes::follow_entry(const EntryChange& change) {
  if (!knows_entries(change.directory)) return false;
  rows_.remove_entry(change.directory, change.now.name);
  if (change.now.inode != InodeId{}) rows_.put_entry(change.directory, change.now);
  held_.at(change.directory).current = false;
  return true;
}

// Who waits for a lock hears from the shard that it is free. So locks of a file that somebody waits for stay
// there.
void HeldInodes::follow_lock(const Buffer& body, InodeId inode) {
  const Result<meta::SetLock> op = wire::decode<meta::SetLock>(body);
  if (const auto held = held_.find(inode); held != held_.end()) held->second.locks = false;
  worth_.changed(inode);
  if (op && op->waits) worth_.leave_to_others(inode);
}

void HeldInodes::note_accessed(const Buffer& body) {
  const Result<meta::NoteAccessed> op = wire::decode<meta::NoteAccessed>(body);
  if (!op) return;
  for (const meta::NoteAccessed::Read& read : op->reads)
    if (std::optional<Inode> inode = rows_.find_inode(read.inode); inode && inode->accessed < read.at) {
      inode->accessed = read.at;
      rows_.put_inode(*inode);
    }
}

}  // namespace claudefs::client
