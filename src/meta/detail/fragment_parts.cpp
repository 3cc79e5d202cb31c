// Parts of transactions that move entries between a directory and its fragments and keep their attributes
// alike.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/acl.h"
#include "meta/detail/charging.h"
#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"

namespace claudefs::meta {
namespace {

std::unexpected<Error> fragments_moved_on() {
  return fail(Errc::busy, "the directory's fragments changed meanwhile");
}

FragmentRecord range_of(const ReadContext& context, InodeId inode) {
  return load_fragments(context, inode).value_or(FragmentRecord{inode, 0, 0, {}});
}

bool is_boundary(u64 cookie) { return cookie % kSlots == 0; }

// True if all entries are in the range.
bool fit(const std::vector<EntryRow>& entries, u64 first, u64 end) {
  return is_boundary(first) && is_boundary(end) && (end == 0 || end > first) &&
         std::ranges::all_of(entries, [&](const EntryRow& row) {
           return row.cookie >= first && (end == 0 || row.cookie < end);
         });
}

// Adds the entries to the counts of an inode, or takes them off.
void count(Inode& inode, const std::vector<EntryRow>& entries, int sign) {
  for (const EntryRow& row : entries) {
    if (row.dentry.name.empty()) continue;
    inode.size += static_cast<u64>(static_cast<i64>(sign));
    if (row.dentry.type == FileType::directory) inode.nlink += static_cast<u32>(sign);
  }
}

void put_list(ApplyContext& context, InodeId inode, std::string_view name, const std::string& list) {
  if (list.empty())
    context.remove(xattr_key(inode, name));
  else
    context.put(xattr_key(inode, name), list);
}

void put_entries(ApplyContext& context, InodeId directory, const std::vector<EntryRow>& entries) {
  for (const EntryRow& row : entries) context.store(dentry_key(directory, row.cookie), row.dentry);
}

}  // namespace

Locks CutEntries::locks() const {
  if (CFS_MUTANT(meta_split_without_lock)) return {};
  return {{inode_lock(from), true}};
}

Checked CutEntries::check(const ReadContext& context) const {
  TRY_ASSIGN(const Inode inode, load_directory(context, from));
  const FragmentRecord range = range_of(context, from);
  const bool whole = first == range.first;
  if (end != range.end || first < range.first || !is_boundary(first)) return fragments_moved_on();
  if (whole && !is_fragment(inode)) return fragments_moved_on();
  if (if_empty && inode.size != 0) return fail(Errc::not_empty);
  // They would come into a range whose entries have been counted already, and would not be charged.
  if (!if_empty && is_being_charged(context, from))
    return fail(Errc::busy, "what is in the directory is being counted for its quota");
  return std::nullopt;
}

void CutEntries::perform(ApplyContext& context) const {
  Inode inode = *load_directory(context, from);
  FragmentRecord range = range_of(context, from);
  const std::vector<EntryRow> entries = content_of(context, from, first, end).entries;
  for (const EntryRow& row : entries) context.remove(dentry_key(from, row.cookie));
  if (first == range.first) {
    CFS_PROBE(meta_fragment_gone, "a fragment of a directory goes");
    context.remove(fragments_key(from));
    put_list(context, from, kAccessAcl, {});
    put_list(context, from, kDefaultAcl, {});
    remove_inode(context, inode);
    return;
  }
  count(inode, entries, -1);
  store_inode(context, inode);
  if (!is_fragment(inode)) return;  // SetFragments changes the directory's range
  range.end = first;
  context.store(fragments_key(from), range);
}

Checked MakeFragment::check(const ReadContext& context) const {
  if (context.get(inode_key(born.inode.id))) return fail(Errc::exists);
  if (!is_fragment(born.inode) || !fit(entries, first, end))
    return fail(Errc::invalid_argument, "not a fragment of a directory");
  return std::nullopt;
}

void MakeFragment::perform(ApplyContext& context) const {
  CFS_PROBE(meta_fragment_made, "a directory gets another fragment");
  Inode inode = born.inode;
  inode.size = 0;
  inode.nlink = 2;
  count(inode, entries, 1);
  store_inode(context, inode);
  put_list(context, inode.id, kAccessAcl, born.access_acl);
  put_list(context, inode.id, kDefaultAcl, born.default_acl);
  put_entries(context, inode.id, entries);
  context.store(fragments_key(inode.id), FragmentRecord{inode.parent, first, end, {}});
}

Checked TakeEntries::check(const ReadContext& context) const {
  TRY(load_directory(context, into));
  if (!fit(content.entries, first, end))
    return fail(Errc::invalid_argument, "entries outside of their range");
  if (range_of(context, into).end != first || first == 0) return fragments_moved_on();
  return std::nullopt;
}

void TakeEntries::perform(ApplyContext& context) const {
  Inode inode = *load_directory(context, into);
  count(inode, content.entries, 1);
  inode.modified = std::max(inode.modified, content.like.inode.modified);
  inode.changed = std::max(inode.changed, content.like.inode.changed);
  store_inode(context, inode);
  put_entries(context, into, content.entries);
  if (!is_fragment(inode)) return;  // SetFragments changes the directory's range
  FragmentRecord range = range_of(context, into);
  range.end = end;
  context.store(fragments_key(into), range);
}

Checked SetFragments::check(const ReadContext& context) const {
  TRY_ASSIGN(const Inode inode, load_directory(context, directory));
  if (is_fragment(inode) || range_of(context, directory).map != before) return fragments_moved_on();
  if (after.size() > kFragmentsMost) return fail(Errc::overloaded, "a directory has 1024 fragments at most");
  return std::nullopt;
}

void SetFragments::perform(ApplyContext& context) const {
  Inode inode = *load_directory(context, directory);
  inode.flags &= ~u32{kIsSplit};
  if (after.empty()) {
    CFS_PROBE(meta_directory_whole_again, "a split directory is whole again");
    context.remove(fragments_key(directory));
  } else {
    inode.flags |= kIsSplit;
    const FragmentRecord record{directory, 0, after.front().first, after};
    context.store(fragments_key(directory), record);
  }
  store_inode(context, inode);
}

Checked SetDirectory::check(const ReadContext& context) const {
  constexpr u32 kHandedOn = kHasAccessAcl | kHasDefaultAcl | kHasCapability | kIsPinned | kChattrFlags;
  const Inode& wanted = to.inode;
  TRY_ASSIGN(Inode inode, load_directory(context, wanted.id));
  if (if_changed && *if_changed != inode.changed) return fragments_moved_on();
  inode.mode = wanted.mode;
  inode.uid = wanted.uid;
  inode.gid = wanted.gid;
  inode.flags = (inode.flags & ~kHandedOn) | (wanted.flags & kHandedOn);
  if (accessed) inode.accessed = *accessed;
  if (modified) inode.modified = *modified;
  inode.changed = std::max(inode.changed, wanted.changed);
  return inode;
}

void SetDirectory::perform(ApplyContext& context) const {
  const Inode inode = **check(context);
  store_inode(context, inode);
  put_list(context, inode.id, kAccessAcl, to.access_acl);
  put_list(context, inode.id, kDefaultAcl, to.default_acl);
  if ((inode.flags & kHasCapability) == 0) context.remove(xattr_key(inode.id, kCapability));
}

}  // namespace claudefs::meta
