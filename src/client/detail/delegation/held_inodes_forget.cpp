// When HeldInodes forgets what it knows: for others, for memory, or because it cannot keep it right.
#include <algorithm>

#include "base/mutant.h"
#include "client/detail/delegation/held_inodes.h"

namespace claudefs::client {
namespace {

constexpr runtime::Duration kIdleAfter = std::chrono::seconds(10);

}  // namespace

void HeldInodes::forget(InodeId inode) {
  if (const auto at = loading_.find(inode); at != loading_.end()) at->second->disturbed = true;
  held_.erase(inode);
  rows_.forget(inode);
  if (!steps_.touches(inode)) fragments_.erase(inode);
}

void HeldInodes::forget_all() {
  held_.clear();
  rows_.clear();
  fragments_.clear();
}

// Files go first: a directory would have to be listed again.
void HeldInodes::make_room() {
  const u64 most = common_.options.held_names_bytes;
  if (rows_.entry_bytes() > most) forget_names(most / 8 * 7, common_.env.now());
  for (const bool directories : {false, true}) {
    if (rows_.bytes() <= kRowBytesMost) return;
    for (const InodeId inode : by_last_use(directories))
      if (rows_.bytes() > kRowBytesMost / 4 * 3 && !steps_.touches(inode)) forget(inode);
  }
}

std::vector<InodeId> HeldInodes::by_last_use(bool directories) const {
  std::vector<std::pair<runtime::Instant, InodeId>> all;
  for (const auto& [inode, held] : held_)
    if (held.directory == directories) all.emplace_back(held.used, inode);
  std::ranges::sort(all);
  std::vector<InodeId> out;
  out.reserve(all.size());
  for (const auto& [used, inode] : all) out.push_back(inode);
  return out;
}

void HeldInodes::forget_names(u64 bytes_left, runtime::Instant unused_since) {
  for (const InodeId inode : by_last_use(true))
    if (rows_.entry_bytes() > bytes_left && held_.at(inode).used <= unused_since) forget(inode);
}

// Only idle directories make room for a range. Else the ranges of a directory that is too large would push
// each other out, and be listed again and again.
bool HeldInodes::has_room_for_range() {
  const u64 most = common_.options.held_names_bytes / 4 * 3;
  if (rows_.entry_bytes() > most) forget_names(most, common_.env.now() - kIdleAfter);
  return rows_.entry_bytes() <= most ||
         CFS_MUTANT(client_ranges_push_each_other_out,
                    "client: a directory that is too large is listed without end");
}

// The servers put small extents together, and tell nobody. So what is known of a file's content does not
// outlive the steps that made it.
void HeldInodes::settled(InodeId inode) {
  files_.erase(inode);
  if (unlinked_.erase(inode) != 0) {
    if (held_.contains(inode)) forget(inode);
    return leases_.forget(inode);
  }
  const auto held = held_.find(inode);
  if (held == held_.end() && !loading_.contains(inode)) fragments_.erase(inode);
  if (held == held_.end() || held->second.directory) return;
  const std::optional<Inode> now = rows_.find_inode(inode);
  held->second.whole = now && now->allocated_bytes == 0;
  rows_.forget_extents(inode);
}

void HeldInodes::closed_without_name(InodeId file) {
  const std::optional<Inode> now = rows_.find_inode(file);
  if (!now || now->nlink != 0) return;
  forget(file);
  unlinked_.insert(file);
  if (!steps_.touches(file)) settled(file);
}

Task<void> HeldInodes::give_back(InodeId inode, Wanted wanted) {
  if (steps_.touches(inode) &&
      !CFS_MUTANT(client_recall_keeps_queue,
                  "client: a directory is given back before the servers know all that was done in it"))
    co_await steps_.flush(inode);
  if (const auto at = loading_.find(inode); at != loading_.end()) at->second->disturbed = true;
  const auto held = held_.find(inode);
  if (held == held_.end() && !worth_.knows(inode)) co_return;
  if (wanted == Wanted::to_look) worth_.wanted_to_look(inode);
  if (wanted == Wanted::to_change) worth_.wanted_to_change(inode);
  if (held == held_.end()) co_return;
  if (wanted == Wanted::to_look && held->second.directory) {  // its entries stay right under the read lease
    held->second.current = held->second.locks = false;
    co_return;
  }
  if (wanted == Wanted::by_servers && held->second.directory)
    worth_.taken_by_servers(inode, held->second.steps);
  forget(inode);
}

}  // namespace claudefs::client
