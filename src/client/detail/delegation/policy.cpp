#include "client/detail/delegation/policy.h"

#include <algorithm>
#include <utility>

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
// List a directory after one change for each so many entries. They take about half as long as a commit.
constexpr u64 kEntriesPerChange = 256;
constexpr u32 kMaxChanges = 1 << 20;    // changes: enough for any directory
constexpr u64 kCheapToReread = 64_KiB;  // to read it again takes less than a commit
constexpr runtime::Duration kBackoffAfterRead = 100ms;
constexpr u32 kInodesPerShard = 16'384;  // created within kSpreadInterval; then new directories go elsewhere
constexpr runtime::Duration kSpreadInterval = 10min;
// A directory in another shard takes as long as some 50 local creates, so small ones must not each pay that.
constexpr u32 kInodesPerSpread = 256;
constexpr u32 kThreadsOfJob = 3;
constexpr runtime::Duration kJobStartsWithin = 5s;  // from one thread to the next
// Many clients may read the tree at once, so directories with large subtrees go elsewhere much sooner.
constexpr u32 kInodesBeforeLargeSubtrees = 512, kLargeSubtree = 128;

ScanKind scan_kind_of(const Operation& op) {
  return op.is<meta::Unlink>() ? ScanKind::remove : ScanKind::modify;
}

}  // namespace

std::optional<DelegationBatch> DelegationPolicy::should_acquire(const DelegationMiss& miss) {
  using enum DelegationBatch::Order;
  const Operation& op = miss.op;
  if (miss.is_stale) return DelegationBatch();
  const bool modifies = op.writes || op.attributes_only;
  if (op.writes && !op.attributes_only && is_contended(miss.inode)) return std::nullopt;
  // A name's target is always cheaper to acquire than a commit.
  if (!modifies && !miss.is_target) {
    if (!is_changed_often(miss.inode) && !enters_next_directory(miss)) return std::nullopt;
    if (!op.is<meta::Link>()) return DelegationBatch();
  }
  const ScanKind kind = scan_kind_of(op);
  const std::size_t size = scans_.batch_size(kind, miss.inode);
  // rm and find sort a large directory by inode number.
  if (kind == ScanKind::remove)
    return DelegationBatch{size, scans_.follows_inode_numbers(kind) ? inode_number : listing, true};
  // A single change is not worth it, unless the file is about to be rewritten.
  if (modifies && !op.truncates_to_zero && !scans_.is_scanning(kind)) return std::nullopt;
  return DelegationBatch{size};
}

// A synchronous first change there would also wait for the whole queue. A first mkdir is left to the servers,
// so that the trees of many clients lie in many shards.
bool DelegationPolicy::enters_next_directory(const DelegationMiss& miss) {
  if (!miss.op.changes_names() || miss.op.is<meta::MakeDirectory>() || has_history(miss.inode)) return false;
  return miss.queue_is_busy;
}

void DelegationPolicy::on_batch(const Operation& op, const std::vector<InodeId>& files) {
  for (const InodeId file : files) scans_.budget().spend(scan_kind_of(op), file);
}

// Other clients use these files. A removal goes on, because it has recalled them.
void DelegationPolicy::on_batch_refused() { scans_.budget().forfeit(ScanKind::modify); }

void DelegationPolicy::on_local(const Operation& op, InodeId target) {
  if (const auto* link = op.as<meta::Link>()) target = link->inode;
  if (!op.creates) return scans_.on_cached(scan_kind_of(op), target);
  ++created_[op.shard].inodes;
  ++all_created_;
  spread_credit_ = std::min(spread_credit_ + 1, kInodesPerShard);
}

// The processes of a parallel job each make a directory side by side, and fill them at once. In one shard,
// one core would serve them all. A thread pays for this only once.
void DelegationPolicy::before_mkdir(InodeId parent, u32 thread) {
  NewThreads* const known = new_threads_.find(parent);
  if (known != nullptr) known->spreads_next = false;
  if (thread == 0 || made_directory_.find(thread) != nullptr) return;
  made_directory_.put(thread, true, 1);
  const bool continues = known != nullptr && env_.now() - known->last_at < kJobStartsWithin;
  const u32 threads = continues ? known->count + 1 : 1;
  new_threads_.put(parent, {threads, env_.now(), threads >= kThreadsOfJob}, 1);
}

bool DelegationPolicy::should_spread(InodeId parent) {
  if (NewThreads* job = new_threads_.find(parent); job != nullptr && std::exchange(job->spreads_next, false))
    return true;
  if (subdirectories_.find(parent) == nullptr) subdirectories_.put(parent, {0, all_created_}, 1);
  Subdirectories& siblings = *subdirectories_.find(parent);
  // Trees are unpacked depth first, so what was created since the first sibling is in their subtrees.
  const bool is_large =
      siblings.count != 0 && (all_created_ - siblings.created_before) / siblings.count >= kLargeSubtree;
  ++siblings.count;
  Created& created = created_[parent.shard()];
  if (env_.now() - created.since >= kSpreadInterval) created = {0, env_.now()};
  const u32 limit = is_large ? kInodesBeforeLargeSubtrees : kInodesPerShard;
  // Each large subtree earns its own place, or some would stay together in the parent's shard.
  const u32 cost = is_large ? kLargeSubtree : kInodesPerSpread;
  if (created.inodes < limit || spread_credit_ < cost) return false;
  spread_credit_ -= cost;
  return true;
}

bool DelegationPolicy::should_refresh(const meta::Inode& directory) {
  return directory.size >= kEntriesPerChange || is_split(directory) || is_fragment(directory);
}

// Batches leave one at a time, but synchronous commits run concurrently.
bool DelegationPolicy::should_queue_sync(bool can_share) { return can_share; }

DelegationPolicy::History& DelegationPolicy::history(InodeId inode) {
  if (History* known = history_.find(inode)) return *known;
  history_.put(inode, {}, 1);
  return *history_.find(inode);
}

bool DelegationPolicy::is_changed_often(InodeId inode) {
  const History* known = history_.find(inode);
  if (known == nullptr || env_.now() < known->not_before) return false;
  return known->changes != 0 && known->changes * kEntriesPerChange + listing_credit_ >= known->entries;
}

bool DelegationPolicy::is_contended(InodeId inode) {
  const History* known = history_.find(inode);
  return known != nullptr && env_.now() < known->not_before;
}

bool DelegationPolicy::should_list(const meta::Inode& directory) {
  History& known = history(directory.id);
  // In a split directory a change by the servers takes some four times as long: most are transactions.
  const u64 entries = is_split(directory) || is_fragment(directory) ? directory.size / 4 : directory.size;
  known.entries = entries;
  const u64 unpaid = entries - std::min(entries, (u64{known.changes} + 1) * kEntriesPerChange);
  if (directory.size > kMaxDelegatedEntries || unpaid > listing_credit_) return false;
  listing_credit_ -= unpaid;
  // These changes have paid for one listing. Else each change that makes this client forget the directory
  // would cost another.
  known.changes = std::min(known.changes, 1u);
  return true;
}

// Other clients would lose their cached pages, so a large file needs many locks, and more each time.
bool DelegationPolicy::should_recall_for_locks(InodeId file, const meta::Inode* attributes) {
  if (attributes != nullptr && attributes->size <= kCheapToReread) return true;
  History& known = history(file);
  if (known.changes < known.recall_at) return false;
  known.changes = 1;
  known.recall_at = std::min(4 * known.recall_at, kMaxChanges);
  return true;
}

void DelegationPolicy::on_synchronous(InodeId inode, u32 changes) {
  u32& total = history(inode).changes;
  total = static_cast<u32>(std::min<u64>(u64{total} + changes, kMaxChanges));
}

void DelegationPolicy::on_split(InodeId directory, u32 changes) {
  on_synchronous(directory);
  listing_credit_ = std::min(listing_credit_ + changes * kEntriesPerChange, kMaxDelegatedEntries);
}

void DelegationPolicy::on_new_directory(InodeId directory) { history(directory).changes = kMaxChanges; }

void DelegationPolicy::on_refused(InodeId inode) { history(inode).not_before = env_.now() + kMinBackoff; }

void DelegationPolicy::on_remote_read(InodeId inode) {
  History& known = history(inode);
  known.changes = std::max(known.changes, 1u);
  known.entries = 0;  // they need not be listed again, if they were known
  known.not_before = std::max(known.not_before, env_.now() + kBackoffAfterRead);
}

// Two clients that change a directory in turns would hand it to and fro, so each time it is left alone for
// longer. After a quiet minute this begins anew.
void DelegationPolicy::on_remote_write(InodeId inode) {
  History& known = history(inode);
  known.changes = 1;
  if (env_.now() > known.not_before + kMaxBackoff) known.backoff.reset();
  known.not_before = env_.now() + known.backoff.next();
}

}  // namespace claudefs::client
