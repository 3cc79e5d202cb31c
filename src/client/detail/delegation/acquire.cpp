// Acquires delegations: the write lease, and the rows that local operations need.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/delegation/delegations.h"
#include "meta/get_files.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr u32 kIdsTogether = 1024;
constexpr runtime::Duration kAskForIdsAgain = 10s;
constexpr u32 kHasLists = meta::kHasAccessAcl | meta::kHasDefaultAcl;

}  // namespace

bool Delegations::can_be_held(const Inode& inode) {
  return inode.nlink != 0 &&
         (inode.flags & ~(kHasLists | meta::kIsPinned | meta::kIsSplit | meta::kIsFragment)) == 0;
}

Task<bool> Delegations::acquire_one(InodeId inode, Needs needs, Slice slice) {
  if (const auto at = loading_.find(inode); at != loading_.end()) {
    const std::shared_ptr<Loading> other = at->second;
    // A client ahead in line may be recalling this one's lease, and that waits for changes under way.
    if (other->is_in_line && needs != Needs::locks && !CFS_MUTANT(lock_slice_blocks_changes)) co_return false;
    co_await other->done.wait();
    co_return find(inode) != nullptr;
  }
  if (in_flight_.contains(inode)) co_return false;
  const auto own = std::make_shared<Loading>(common_.env.executor());
  own->is_in_line = slice == Slice::in_line;
  loading_[inode] = own;
  const Result<bool> got = co_await load(inode, own.get(), needs, slice).result();
  if (!held_.contains(inode)) evict(inode);  // a load that fails may leave some rows
  CFS_CHECK(loading_.at(inode) == own);
  loading_.erase(inode);
  own->done.set();
  co_return got && *got;
}

Task<bool> Delegations::acquire_slice(InodeId file, Slice slice) {
  if (!is_enabled(file.shard())) co_return false;
  follow_limits(file.shard());
  // Or the recall for an earlier slice would evict it, and so invalidate this load.
  if (slice == Slice::in_line && !loading_.contains(file) && !steps_.touches(file)) evict(file);
  co_return co_await acquire_one(file, Needs::locks, slice);
}

std::optional<std::vector<meta::FileLock>> Delegations::delegated_locks(InodeId file) const {
  // Not find(): a commit that is under way changes no lock.
  const auto held = held_.find(file);
  if (held == held_.end() || !held->second.locks || leases_.write_since(file) != held->second.since)
    return std::nullopt;
  return rows_.find_locks(file);
}

std::vector<InodeId> Delegations::files_for(const DelegationMiss& miss, const DelegationBatch& batch) {
  if (batch.size == 0 || miss.is_delegated || miss.op.needs == Needs::locks) return {};
  const auto* unlink = miss.is_target ? miss.op.as<meta::Unlink>() : nullptr;
  if (unlink == nullptr || batch.order == DelegationBatch::Order::nearby) {
    std::vector<InodeId> files = leases_.files_read_near(miss.inode, batch.size);
    std::erase_if(files, [this](InodeId file) { return policy_->is_contended(file); });
    return files;
  }
  const auto is_delegated = [this](InodeId next) { return find(next) != nullptr; };
  return batch.order == DelegationBatch::Order::inode_number
             ? rows_.unknown_files_after(unlink->parent, miss.inode, batch.size, is_delegated)
             : rows_.unknown_files_after(unlink->parent, unlink->name, batch.size, is_delegated);
}

Task<bool> Delegations::acquire(DelegationMiss miss, DelegationBatch batch) {
  // With its extended attributes cached, an emptied file is as good as a new one.
  const Needs needs = miss.op.needs == Needs::locks ? Needs::locks
                      : miss.op.truncates_to_zero   ? Needs::xattrs
                                                    : Needs::attributes;
  meta::AcquireFree wanted{files_for(miss, batch), batch.recall};
  if (!wanted.files.empty()) {
    policy_->on_batch(miss.op, wanted.files);
    wanted.files.push_back(miss.inode);
    co_await acquire_uncontended(miss.inode.shard(), std::move(wanted), needs);
    if (find(miss.inode) != nullptr) co_return true;
    policy_->on_batch_refused();
  }
  co_return co_await acquire_one(miss.inode, needs);
}

Task<void> Delegations::acquire_uncontended(ShardId shard, meta::AcquireFree wanted, Needs needs) {
  CFS_CHECK(!wanted.files.empty() && wanted.files.size() <= meta::kAcquireMost);
  const InodeId first = wanted.files.back();
  std::erase_if(wanted.files, [this](InodeId file) {
    return find(file) != nullptr || loading_.contains(file) || in_flight_.contains(file) ||
           steps_.touches(file);
  });
  if (wanted.files.empty() || wanted.files.back() != first) co_return;
  const auto own = std::make_shared<Loading>(common_.env.executor());
  for (const InodeId file : wanted.files) {
    if (held_.contains(file)) evict(file);  // what was known under an earlier lease
    loading_[file] = own;
  }
  const Result<Buffer> body =
      co_await session_.send_to_servers(shard, meta::AcquireFree::kKind, {}, wire::encode(wanted)).result();
  const Result<meta::AcquireFreeReply> reply =
      body ? wire::decode<meta::AcquireFreeReply>(*body) : fail(body.error());
  std::map<InodeId, u64> since;
  if (reply)
    for (const Inode& now : reply->inodes) since[now.id] = leases_.write_since(now.id);
  Result<std::map<InodeId, meta::KnownXattrs>> xattrs;
  if (reply) xattrs = co_await load_xattrs(reply->inodes, needs).result();
  if (reply && xattrs && !own->invalidated) {
    CFS_PROBE(client_files_ahead, "a client that changes or removes files gets the next ones ahead");
    for (const Inode& now : reply->inodes) {
      const u64 lease = leases_.write_since(now.id);
      const auto its = xattrs->find(now.id);
      if (lease == 0 || lease != since[now.id] || its == xattrs->end()) continue;
      session_.server_clock().saw(now.changed);
      rows_.put_inode(now);
      rows_.put_lists(now.id, its->second.lists);
      held_[now.id] = {
          .since = lease, .current = true, .xattrs = its->second.are_all, .used = common_.env.now()};
    }
  }
  for (const InodeId file : wanted.files) loading_.erase(file);
  own->done.set();
  trim();
}

// For a reply that has brought the write lease. Unless the file has ACLs, that is enough to delegate it.
void Delegations::adopt_file(u64 started, const Inode& inode) {
  if (inode.type != FileType::regular || inode.flags != 0) return;
  const InodeId file = inode.id;
  const u64 since = leases_.write_since(file);
  if (since == 0 || !leases_.is_unchanged_since(file, started) || !is_enabled(file.shard())) return;
  // Another thread may have found the name before this reply arrived.
  if (held_.contains(file) || loading_.contains(file) || in_flight_.contains(file) || steps_.touches(file))
    return;
  session_.server_clock().saw(inode.changed);
  rows_.set_shard_count(session_.router().shard_count());
  rows_.put_inode(inode);
  held_[file] = {
      .since = since, .current = true, .whole = inode.allocated_bytes == 0, .used = common_.env.now()};
  trim();
}

// The reply's locks are kept only if no other client can have changed them since.
Task<Result<meta::LockLeaseReply>> Delegations::request_lease(InodeId inode, Loading* loading, Needs needs,
                                                              Slice slice) {
  const bool hears_recalls = slice != Slice::in_line && leases_.granted(inode) == LeaseMode::write;
  meta::AcquireLockLease request;
  request.inode = inode;
  request.write = true;
  request.with_locks = needs == Needs::locks;
  request.is_slice = slice == Slice::in_line;
  request.only_if_free = request.with_locks && slice == Slice::no &&
                         !policy_->should_recall_for_locks(inode, leases_.attributes(inode));
  Result<Buffer> body =
      co_await session_.send_to_servers(inode.shard(), request.kKind, {}, wire::encode(request)).result();
  loading->is_in_line = false;
  if (!body && body.error().code == Errc::conflict) policy_->on_refused(inode);  // it is shared
  const Buffer encoded = co_await std::move(body);
  meta::LockLeaseReply reply = co_await wire::decode<meta::LockLeaseReply>(encoded);
  const bool is_shared = request.only_if_free && leases_.granted(inode) == LeaseMode::read;
  if (!can_be_held(reply.inode) || is_shared) policy_->on_refused(inode);  // else each change would ask again
  if (!hears_recalls && !leases_.is_last_grant(inode, reply.term, reply.sequence)) {
    reply.locks.reset();
    loading->invalidated |= request.is_slice;
  }
  co_return reply;
}

Task<Result<bool>> Delegations::load(InodeId inode, Loading* loading, Needs needs, Slice slice) {
  // This question would overtake the steps.
  if (steps_.touches(inode)) co_await steps_.flush_before(inode.shard());
  meta::LockLeaseReply reply = co_await request_lease(inode, loading, needs, slice);
  Inode now = reply.inode;
  session_.server_clock().saw(now.changed);
  rows_.set_shard_count(session_.router().shard_count());
  const u64 since = leases_.write_since(inode);
  const auto is_unchanged = [&] { return !loading->invalidated && leases_.write_since(inode) == since; };
  if (since == 0 || !is_unchanged() || !can_be_held(now)) co_return false;
  Delegation held;
  if (const auto before = held_.find(inode); before != held_.end() && before->second.since == since) {
    held = before->second;
  } else {
    const std::optional<Delegation> loaded = co_await load_anew(&now, needs);
    if (!loaded) co_return false;
    held = *loaded;
    held.since = since;
  }
  if (needs == Needs::locks && !held.locks) {
    held.lock_steps.reset();
    if (!reply.locks) reply.locks = co_await fetch_locks(inode);
    held.locks = adopt_locks(inode, std::move(*reply.locks));
    if (!held.locks) co_return false;
  }
  if (!is_unchanged()) co_return false;
  CFS_PROBE(client_inode_held, "a client holds a directory or file alone, and answers for it");
  rows_.put_inode(now);
  held.current = true;
  held.used = common_.env.now();
  held_[inode] = held;
  trim();
  co_return true;
}

Task<Result<std::optional<Delegations::Delegation>>> Delegations::load_anew(Inode* now, Needs needs) {
  const InodeId inode = now->id;
  const bool directory = now->type == FileType::directory;
  if (directory && (!policy_->should_list(*now) || now->size > kMaxDelegatedEntries))
    co_return std::optional<Delegation>();
  held_.erase(inode);  // what was known under an earlier lease
  rows_.forget(inode);
  std::optional<u64> first_cookie = 0;
  if (is_split(*now) || is_fragment(*now)) first_cookie = co_await load_range(now);
  if (!first_cookie) co_return std::optional<Delegation>();
  const std::map<InodeId, meta::KnownXattrs> xattrs = co_await load_xattrs(std::vector(1, *now), needs);
  if (xattrs.empty()) {  // its lists are too long
    policy_->on_refused(inode);
    co_return std::optional<Delegation>();
  }
  rows_.put_lists(inode, xattrs.at(inode).lists);
  if (directory && now->size != 0) co_await load_entries(inode, *first_cookie);
  co_return std::optional(
      Delegation{.directory = directory, .whole = directory, .xattrs = xattrs.at(inode).are_all});
}

Task<Result<std::optional<u64>>> Delegations::load_range(Inode* now) {
  const InodeId inode = now->id;
  if (is_fragment(*now)) {
    // From here on a chmod of the directory disturbs this load. The answer below shows an earlier one.
    if (in_flight_.contains(now->parent)) co_return std::optional<u64>();
    fragments_[inode] = now->parent;
  }
  meta::ReadFragments::Reply range;
  if (has_room_for_range()) {
    const Buffer body = co_await session_.send_to_servers(inode.shard(), meta::ReadFragments::kKind, {},
                                                          wire::encode(meta::ReadFragments(inode)));
    range = co_await wire::decode<meta::ReadFragments::Reply>(body);
  }
  if (range.first == range.end) {  // there is no room, or the leader runs the first release
    policy_->on_refused(inode);
    co_return std::optional<u64>();
  }
  CFS_PROBE(client_range_held, "a client gets a range of a split directory");
  *now = range.inode;
  session_.server_clock().saw(now->changed);
  if (!CFS_MUTANT(client_holds_beyond_range)) rows_.put_range(range);
  co_return std::optional(range.first);
}

Task<Result<std::map<InodeId, meta::KnownXattrs>>> Delegations::load_xattrs(std::vector<Inode> inodes,
                                                                            Needs needs) {
  std::map<InodeId, meta::KnownXattrs> out;
  meta::GetFiles get;
  for (const Inode& inode : inodes) {
    if (!can_be_held(inode)) continue;
    if (needs == Needs::xattrs || (inode.flags & kHasLists) != 0)
      get.inodes.push_back(inode.id);
    else
      out[inode.id] = {};
  }
  if (get.inodes.empty()) co_return out;
  const ShardId shard = get.inodes.front().shard();
  const Buffer body = co_await session_.send_to_servers(shard, meta::GetFiles::kKind, {}, wire::encode(get));
  const meta::GetFilesReply reply = co_await wire::decode<meta::GetFilesReply>(body);
  for (std::size_t i = 0; i < reply.files.size(); ++i) {
    const Inode& inode = reply.files[i].inode;
    std::optional<meta::KnownXattrs> known = reply.xattrs_of(i);
    if (!known) continue;
    if ((inode.flags & kHasLists) != 0)
      CFS_PROBE(client_lists_held, "a client gets an inode with its access lists");
    if (CFS_MUTANT(client_emptied_file_without_xattrs)) known->are_all = true;
    out[inode.id] = std::move(*known);
  }
  co_return out;
}

Task<Result<void>> Delegations::load_entries(InodeId directory, u64 first_cookie) {
  meta::ReadDirectory read;
  read.directory = directory;
  if (first_cookie != 0) read.after_cookie = first_cookie - 1;
  read.entries_max = 4096;
  for (;;) {
    const Buffer body = co_await session_.send_to_servers(directory.shard(), meta::ReadDirectory::kKind, {},
                                                          wire::encode(read));
    const meta::ReadDirectoryReply page = co_await wire::decode<meta::ReadDirectoryReply>(body);
    for (const meta::ReadDirectoryReply::Entry& entry : page.entries)
      rows_.put_entry(directory, entry.dentry, entry.cookie);
    if (page.end || page.entries.empty()) co_return Result<void>();
    read.after_cookie = page.entries.back().cookie;
  }
}

// All locks on the file. The question is for a lock that every other one is in the way of, also those of this
// client's programs.
Task<Result<std::vector<meta::FileLock>>> Delegations::fetch_locks(InodeId inode) {
  std::vector<meta::FileLock> all;
  for (const bool flock : {false, true}) {
    meta::TestLock test;
    test.inode = inode;
    test.lock.owner = ~u64{0};
    test.lock.flock = flock;
    test.lock.exclusive = true;
    const Buffer body =
        co_await session_.send_to_servers(inode.shard(), meta::TestLock::kKind, {}, wire::encode(test));
    const meta::SetLockReply found = co_await wire::decode<meta::SetLockReply>(body);
    all.insert(all.end(), found.in_the_way.begin(), found.in_the_way.end());
  }
  co_return all;
}

// Returns false if other clients have locks: these go without a word to this one.
bool Delegations::adopt_locks(InodeId inode, std::vector<meta::FileLock> locks) {
  const auto is_foreign = [this](const meta::FileLock& lock) { return lock.session != session_.id(); };
  if (std::ranges::any_of(locks, is_foreign)) return false;
  rows_.put_locks(inode, std::move(locks));
  return true;
}

Task<Result<void>> Delegations::get_ids(ShardId shard) {
  const Result<Buffer> reply =
      co_await session_
          .send_to_servers(shard, meta::GrantInodes::kKind, {}, wire::encode(meta::GrantInodes{kIdsTogether}))
          .result();
  IdGrant& granted = granted_[shard];
  if (!reply) {
    // Perhaps the cluster is being upgraded.
    granted.not_before = common_.env.now() + kAskForIdsAgain;
    co_return fail(reply.error());
  }
  if (granted.left != 0) co_return Result<void>();
  granted.next = (co_await wire::decode<meta::GrantInodes::Reply>(*reply)).first;
  granted.left = kIdsTogether;
  co_return Result<void>();
}

}  // namespace claudefs::client
