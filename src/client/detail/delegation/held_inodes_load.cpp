// How HeldInodes gets what it holds: with a lease, from the servers.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/delegation/held_inodes.h"
#include "client/detail/replay/request_kinds.h"
#include "meta/get_files.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr u32 kIdsTogether = 1024;
constexpr runtime::Duration kAskForIdsAgain = 10s;
constexpr std::size_t kFilesAhead = 256;
constexpr std::size_t kAheadForRemoval = 4;
constexpr u32 kStreakOfAscendingIds = 4;  // rm and find sort a large directory by inode number
constexpr runtime::Duration kStreakWithin = 100ms;
constexpr u32 kStreakOfSmallChanges = 3;
constexpr u32 kStreakOfOlderFiles = 3;
constexpr std::size_t kOlderFilesAhead = 128;
constexpr u32 kStreakOfRemovals = 3;  // from so many on, the program is taken to remove a tree
constexpr u32 kHasLists = meta::kHasAccessAcl | meta::kHasDefaultAcl;

bool can_be_held(const Inode& inode) {
  return inode.nlink != 0 &&
         (inode.flags & ~(kHasLists | meta::kIsPinned | meta::kIsSplit | meta::kIsFragment)) == 0;
}

}  // namespace

Task<bool> HeldInodes::get(InodeId inode, Also also) {
  if (const auto at = loading_.find(inode); at != loading_.end()) {
    const std::shared_ptr<Loading> other = at->second;
    co_await other->done.wait();
    co_return find(inode) != nullptr;
  }
  if (elsewhere_.contains(inode)) co_return false;
  const auto own = std::make_shared<Loading>(common_.env.executor());
  loading_[inode] = own;
  const Result<bool> got = co_await load(inode, own.get(), also).result();
  if (!held_.contains(inode)) forget(inode);  // a load that fails may leave some rows
  loading_.erase(inode);
  own->done.set();
  co_return got && *got;
}

void HeldInodes::Streak::go_on(runtime::Instant now) {
  length = now - last < kStreakWithin ? length + 1 : 0;
  last = now;
}

void HeldInodes::Streak::keep(runtime::Instant now) {
  if (now - last < kStreakWithin) last = now;
}

void HeldInodes::Removed::add(InodeId file) {
  ++since_get;
  ascending = std::exchange(last, file) < file ? ascending + 1 : 0;
}

// To commit the first change there would also make the program wait for all the steps before. A first mkdir
// is left to the servers, so that the trees of many clients lie in many shards.
bool HeldInodes::comes_to_next_directory(u16 kind, InodeId directory) {
  if (!changes_names(kind) || kind == meta::MakeDirectory::kKind || worth_.knows(directory)) return false;
  const bool removes_tree = kind == meta::Unlink::kKind && removals_.length >= kStreakOfRemovals &&
                            common_.env.now() - removals_.last < kStreakWithin;
  return removes_tree || !steps_.empty();
}

bool HeldInodes::goes_on_with_small_changes(InodeId file, u16 kind, const Buffer& body) {
  // Clients that write to one file together do so without its lease.
  const bool writes_alone = leases_.write_since(file) != 0 && !leases_.is_leaving(file);
  const bool writes = kind == meta::CommitWrite::kKind || kind == meta::SetAttributes::kKind;
  const bool lacks_file = writes && writes_alone && find(file) == nullptr && !worth_.is_left_to_others(file);
  if (!lacks_file && !sets_only_attributes(kind, body)) return false;
  small_changes_.go_on(common_.env.now());
  return small_changes_.length >= kStreakOfSmallChanges;
}

Task<bool> HeldInodes::get_behind_name(InodeId file, u16 kind, Buffer body) {
  if (kind != meta::Unlink::kKind) co_return co_await get_with_next(file, Also::nothing);
  const meta::Unlink unlink = *wire::decode<meta::Unlink>(body);  // its claims are known, so it is right
  removals_.go_on(common_.env.now());
  // Only files that were of use pay for more. So a program that picks a few of many causes little.
  const std::size_t most = std::min(kFilesAhead, kAheadForRemoval * std::exchange(removed_.since_get, 0));
  if (removals_.length != 0) {
    meta::AcquireFree wanted;
    const auto is_known = [this](InodeId next) { return find(next) != nullptr; };
    wanted.files = removed_.ascending >= kStreakOfAscendingIds
                       ? rows_.unknown_files_after(unlink.parent, file, most, is_known)
                       : rows_.unknown_files_after(unlink.parent, unlink.name, most, is_known);
    wanted.files.push_back(file);
    // Others may use these files, and two removals say little about the next ones.
    wanted.recall = removals_.length >= kStreakOfRemovals;
    co_await get_free(file.shard(), std::move(wanted), Also::nothing);
    if (find(file) != nullptr) co_return true;
  }
  co_return co_await get(file, Also::nothing);
}

// Only files that this client has looked at are asked for, and none is taken from another client.
Task<bool> HeldInodes::get_with_next(InodeId inode, Also also) {
  if (also == Also::locks || find(inode) != nullptr) co_return co_await get(inode, also);
  older_files_.go_on(common_.env.now());
  if (older_files_.length < kStreakOfOlderFiles) co_return co_await get(inode, also);
  const std::size_t most = std::min(kOlderFilesAhead, std::size_t{1} << std::min(older_files_.length, 16u));
  meta::AcquireFree wanted;
  wanted.files = leases_.files_read_near(inode, most);
  std::erase_if(wanted.files, [this](InodeId file) { return worth_.is_left_to_others(file); });
  if (wanted.files.empty()) co_return co_await get(inode, also);
  wanted.files.push_back(inode);
  co_await get_free(inode.shard(), std::move(wanted), also);
  if (find(inode) != nullptr) co_return true;
  older_files_.length = 0;  // others use these files
  co_return co_await get(inode, also);
}

// Gets those that nobody else has.
Task<void> HeldInodes::get_free(ShardId shard, meta::AcquireFree wanted, Also also) {
  const InodeId first = wanted.files.back();
  std::erase_if(wanted.files, [this](InodeId file) {
    return find(file) != nullptr || loading_.contains(file) || elsewhere_.contains(file) ||
           steps_.touches(file);
  });
  if (wanted.files.empty() || wanted.files.back() != first) co_return;
  const auto own = std::make_shared<Loading>(common_.env.executor());
  for (const InodeId file : wanted.files) {
    if (held_.contains(file)) forget(file);  // what was known under an earlier lease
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
  if (reply) xattrs = co_await load_xattrs(reply->inodes, also).result();
  if (reply && xattrs && !own->disturbed) {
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
  make_room();
}

Task<Result<bool>> HeldInodes::load(InodeId inode, const Loading* loading, Also also) {
  // This question would overtake the steps.
  if (steps_.touches(inode)) co_await steps_.flush_before(inode.shard());
  meta::AcquireLease acquire;
  acquire.inode = inode;
  acquire.write = true;
  acquire.only_if_free = also == Also::locks && !worth_.pays_to_recall(inode, leases_.attributes(inode));
  const Buffer reply =
      co_await session_.send_to_servers(inode.shard(), meta::AcquireLease::kKind, {}, wire::encode(acquire));
  Inode now = (co_await wire::decode<meta::InodeReply>(reply)).inode;
  session_.server_clock().saw(now.changed);
  rows_.set_shard_count(session_.router().shard_count());
  const u64 since = leases_.write_since(inode);
  const auto is_unchanged = [&] { return !loading->disturbed && leases_.write_since(inode) == since; };
  const bool is_shared = acquire.only_if_free && leases_.granted(inode) == LeaseMode::read;
  if (!can_be_held(now) || is_shared) worth_.leave_to_others(inode);  // else each change would ask again
  if (since == 0 || !is_unchanged() || !can_be_held(now)) co_return false;
  Held held;
  if (const auto before = held_.find(inode); before != held_.end() && before->second.since == since) {
    held = before->second;
  } else {
    const std::optional<Held> loaded = co_await load_anew(&now, also);
    if (!loaded) co_return false;
    held = *loaded;
    held.since = since;
  }
  if (also == Also::locks && !held.locks) {
    held.locks = co_await load_locks(inode);
    if (!held.locks) co_return false;
  }
  if (!is_unchanged()) co_return false;
  CFS_PROBE(client_inode_held, "a client holds a directory or file alone, and answers for it");
  rows_.put_inode(now);
  held.current = true;
  held.used = common_.env.now();
  held_[inode] = held;
  make_room();
  co_return true;
}

Task<Result<std::optional<HeldInodes::Held>>> HeldInodes::load_anew(Inode* now, Also also) {
  const InodeId inode = now->id;
  const bool directory = now->type == FileType::directory;
  if (directory && !worth_.pays_to_list(*now)) co_return std::optional<Held>();
  held_.erase(inode);  // what was known under an earlier lease
  rows_.forget(inode);
  std::optional<u64> first_cookie = 0;
  if (is_split(*now) || is_fragment(*now)) first_cookie = co_await load_range(now);
  if (!first_cookie) co_return std::optional<Held>();
  const std::map<InodeId, meta::KnownXattrs> xattrs = co_await load_xattrs(std::vector(1, *now), also);
  if (xattrs.empty()) {  // its lists are too long
    worth_.leave_to_others(inode);
    co_return std::optional<Held>();
  }
  rows_.put_lists(inode, xattrs.at(inode).lists);
  if (directory && now->size != 0) co_await load_entries(inode, *first_cookie);
  co_return std::optional(
      Held{.directory = directory, .whole = directory, .xattrs = xattrs.at(inode).are_all});
}

Task<Result<std::optional<u64>>> HeldInodes::load_range(Inode* now) {
  const InodeId inode = now->id;
  if (is_fragment(*now)) {
    // From here on a chmod of the directory disturbs this load. The answer below shows an earlier one.
    if (elsewhere_.contains(now->parent)) co_return std::optional<u64>();
    fragments_[inode] = now->parent;
  }
  meta::ReadFragments::Reply range;
  if (has_room_for_range()) {
    const Buffer body = co_await session_.send_to_servers(inode.shard(), meta::ReadFragments::kKind, {},
                                                          wire::encode(meta::ReadFragments(inode)));
    range = co_await wire::decode<meta::ReadFragments::Reply>(body);
  }
  if (range.first == range.end) {  // there is no room, or the leader runs the first release
    worth_.leave_to_others(inode);
    co_return std::optional<u64>();
  }
  CFS_PROBE(client_range_held, "a client gets a range of a split directory");
  *now = range.inode;
  session_.server_clock().saw(now->changed);
  if (!CFS_MUTANT(client_holds_beyond_range, "client: a fragment that it holds answers for names of another"))
    rows_.put_range(range);
  co_return std::optional(range.first);
}

Task<Result<std::map<InodeId, meta::KnownXattrs>>> HeldInodes::load_xattrs(std::vector<Inode> inodes,
                                                                           Also also) {
  std::map<InodeId, meta::KnownXattrs> out;
  meta::GetFiles get;
  for (const Inode& inode : inodes) {
    if (!can_be_held(inode)) continue;
    if (also == Also::xattrs || (inode.flags & kHasLists) != 0)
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
    if (CFS_MUTANT(client_emptied_file_without_xattrs,
                   "client: a file that is emptied seems to lose its extended attributes"))
      known->are_all = true;
    out[inode.id] = std::move(*known);
  }
  co_return out;
}

Task<Result<void>> HeldInodes::load_entries(InodeId directory, u64 first_cookie) {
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
// client's programs. Returns false if other clients have locks: these go without a word to this one.
Task<Result<bool>> HeldInodes::load_locks(InodeId inode) {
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
  const auto is_foreign = [this](const meta::FileLock& lock) { return lock.session != session_.id(); };
  if (std::ranges::any_of(all, is_foreign)) co_return false;
  rows_.put_locks(inode, std::move(all));
  co_return true;
}

Task<Result<void>> HeldInodes::get_ids(ShardId shard) {
  const Result<Buffer> reply =
      co_await session_
          .send_to_servers(shard, meta::GrantInodes::kKind, {}, wire::encode(meta::GrantInodes{kIdsTogether}))
          .result();
  Granted& granted = granted_[shard];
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
