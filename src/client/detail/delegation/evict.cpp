// Drops delegations: on a recall, to bound memory, or because the cached rows cannot be kept current.
#include <algorithm>

#include "base/mutant.h"
#include "client/detail/delegation/delegations.h"

namespace claudefs::client {
namespace {

constexpr runtime::Duration kIdleAfter = std::chrono::seconds(10);

}  // namespace

void Delegations::invalidate_load(InodeId inode) {
  if (const auto at = loading_.find(inode); at != loading_.end()) at->second->invalidated = true;
}

void Delegations::evict(InodeId inode) {
  invalidate_load(inode);
  held_.erase(inode);
  rows_.forget(inode);
  if (!steps_.touches(inode)) fragments_.erase(inode);
}

void Delegations::evict_all() {
  held_.clear();
  rows_.clear();
  fragments_.clear();
}

// Files go first: a directory would have to be listed again.
void Delegations::trim() {
  const u64 most = common_.options.held_names_bytes;
  if (rows_.entry_bytes() > most) evict_directories(most / 8 * 7, common_.env.now());
  for (const bool directories : {false, true}) {
    if (rows_.bytes() <= kMaxRowBytes) return;
    for (const InodeId inode : by_last_use(directories))
      if (rows_.bytes() > kMaxRowBytes / 4 * 3 && !steps_.touches(inode)) evict(inode);
  }
}

std::vector<InodeId> Delegations::by_last_use(bool directories) const {
  std::vector<std::pair<runtime::Instant, InodeId>> all;
  for (const auto& [inode, held] : held_)
    if (held.directory == directories) all.emplace_back(held.used, inode);
  std::ranges::sort(all);
  std::vector<InodeId> out;
  out.reserve(all.size());
  for (const auto& [used, inode] : all) out.push_back(inode);
  return out;
}

void Delegations::evict_directories(u64 bytes_left, runtime::Instant unused_since) {
  for (const InodeId inode : by_last_use(true))
    if (rows_.entry_bytes() > bytes_left && held_.at(inode).used <= unused_since) evict(inode);
}

// Only idle directories make room for a range. Else the ranges of a directory that is too large would push
// each other out, and be listed again and again.
bool Delegations::has_room_for_range() {
  const u64 most = common_.options.held_names_bytes / 4 * 3;
  if (rows_.entry_bytes() > most) evict_directories(most, common_.env.now() - kIdleAfter);
  return rows_.entry_bytes() <= most || CFS_MUTANT(client_ranges_push_each_other_out);
}

// The servers put small extents together, and tell nobody. So what is known of a file's content does not
// outlive the steps that made it.
void Delegations::settled(InodeId inode) {
  CFS_CHECK(!steps_.touches(inode));
  if (files_.erase(inode) != 0) common_.recorder.erase(RecordKind::file_basis, inode.value);
  if (unlinked_.erase(inode) != 0) {
    if (held_.contains(inode)) evict(inode);
    return leases_.forget(inode);
  }
  const auto held = held_.find(inode);
  if (held == held_.end() && !loading_.contains(inode)) fragments_.erase(inode);
  if (held == held_.end() || held->second.directory) return;
  const std::optional<Inode> now = rows_.find_inode(inode);
  held->second.whole = now && now->allocated_bytes == 0;
  rows_.forget_extents(inode);
}

void Delegations::closed_without_name(InodeId file) {
  const std::optional<Inode> now = rows_.find_inode(file);
  if (!now || now->nlink != 0) return;
  evict(file);
  unlinked_.insert(file);
  if (!steps_.touches(file)) settled(file);
}

Task<void> Delegations::give_back(InodeId inode, Wanted wanted) {
  if (steps_.touches(inode) && !CFS_MUTANT(client_recall_keeps_queue)) co_await steps_.flush(inode);
  // The reply to a request for a slice shows by itself whether it is current.
  if (const auto at = loading_.find(inode); at == loading_.end() || !at->second->is_in_line)
    invalidate_load(inode);
  const auto held = held_.find(inode);
  if (held == held_.end() && !policy_->has_history(inode)) co_return;
  if (wanted == Wanted::to_look) policy_->on_remote_read(inode);
  if (wanted == Wanted::to_change) policy_->on_remote_write(inode);
  if (held == held_.end()) co_return;
  if (wanted == Wanted::to_look && held->second.directory) {  // its entries stay right under the read lease
    held->second.current = held->second.locks = false;
    co_return;
  }
  if (wanted == Wanted::by_servers && held->second.directory) policy_->on_split(inode, held->second.changes);
  evict(inode);
}

}  // namespace claudefs::client
