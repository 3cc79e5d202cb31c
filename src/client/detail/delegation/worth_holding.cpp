#include "client/detail/delegation/worth_holding.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
// List a directory after one change for each so many entries. They take about half as long as a commit.
constexpr u64 kEntriesPerChange = 256;
constexpr u64 kEntriesMost = 131'072;   // of a directory that is listed; larger ones are split
constexpr u32 kAtOnce = 1 << 20;        // changes: enough for any directory
constexpr u64 kSoonReadAgain = 64_KiB;  // to read it again takes less than a commit
constexpr runtime::Duration kAfterLook = 100ms;
constexpr runtime::Duration kAfterChange = 2s;  // twice as long each time
constexpr runtime::Duration kAfterChangeMost = 60s;

}  // namespace

WorthHolding::Past& WorthHolding::past(InodeId inode) {
  if (Past* known = past_.find(inode)) return *known;
  past_.put(inode, {}, 1);
  return *past_.find(inode);
}

bool WorthHolding::pays(InodeId inode) {
  const Past* known = past_.find(inode);
  if (known == nullptr || env_.now() < known->not_before) return false;
  return known->changes != 0 && known->changes * kEntriesPerChange + paid_entries_ >= known->entries;
}

bool WorthHolding::is_left_to_others(InodeId inode) {
  const Past* known = past_.find(inode);
  return known != nullptr && env_.now() < known->not_before;
}

bool WorthHolding::pays_to_list(const meta::Inode& directory) {
  Past& known = past(directory.id);
  // In a split directory a change by the servers takes some four times as long: most are transactions.
  const u64 entries = is_split(directory) || is_fragment(directory) ? directory.size / 4 : directory.size;
  known.entries = entries;
  const u64 unpaid = entries - std::min(entries, (u64{known.changes} + 1) * kEntriesPerChange);
  if (directory.size > kEntriesMost || unpaid > paid_entries_) return false;
  paid_entries_ -= unpaid;
  // These changes have paid for one listing. Else each change that makes this client forget the directory
  // would cost another.
  if (!CFS_MUTANT(client_lists_again_and_again,
                  "client: a directory is listed anew after each change by the servers"))
    known.changes = std::min(known.changes, 1u);
  return true;
}

bool WorthHolding::pays_to_recall(InodeId file, const meta::Inode* attributes) {
  if (attributes != nullptr && attributes->size <= kSoonReadAgain) return true;
  if (CFS_MUTANT(client_lock_recalls_readers, "client: each lock takes the file's pages from other clients"))
    return true;
  Past& known = past(file);
  if (known.changes < known.recall_at) return false;
  known.changes = 1;
  known.recall_at = std::min(4 * known.recall_at, kAtOnce);
  return true;
}

void WorthHolding::changed(InodeId inode, u32 times) {
  u32& changes = past(inode).changes;
  changes = static_cast<u32>(std::min<u64>(u64{changes} + times, kAtOnce));
}

void WorthHolding::taken_by_servers(InodeId directory, u32 changes) {
  changed(directory);
  paid_entries_ = std::min(paid_entries_ + changes * kEntriesPerChange, kEntriesMost);
}

void WorthHolding::made(InodeId directory) { past(directory).changes = kAtOnce; }

void WorthHolding::leave_to_others(InodeId inode) { past(inode).not_before = env_.now() + kAfterChange; }

void WorthHolding::wanted_to_look(InodeId inode) {
  Past& known = past(inode);
  known.changes = std::max(known.changes, 1u);
  known.entries = 0;  // they need not be listed again, if they were known
  known.not_before = std::max(known.not_before, env_.now() + kAfterLook);
}

// Two clients that change a directory in turns would hand it to and fro, so each time it is left alone for
// longer. After a quiet minute this begins anew.
void WorthHolding::wanted_to_change(InodeId inode) {
  Past& known = past(inode);
  known.changes = 1;
  if (env_.now() > known.not_before + kAfterChangeMost) known.pause = {};
  known.pause = std::clamp(known.pause * 2, kAfterChange, kAfterChangeMost);
  known.not_before = env_.now() + known.pause;
}

}  // namespace claudefs::client
