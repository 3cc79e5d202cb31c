// A new file is written in place. A replacement gets a temporary name first, so that a failure leaves the
// old file as it was.
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

Task<Result<bool>> is_current(Run& run, const Item& item, const Entry& copy) {
  const meta::Inode &wanted = item.source.inode, &present = copy.inode;
  if (wanted.type != present.type || wanted.target != present.target || wanted.rdev != present.rdev)
    co_return false;
  if (wanted.type != FileType::regular) co_return true;
  if (wanted.size != present.size || item.copy_is_stale) co_return false;
  if (run.options.checksum) co_return co_await has_same_content(run, item, copy);
  if (run.to_posix) co_return has_same_time(wanted.modified, present.modified);
  // An object in the source may be replaced twice within the second that its time shows.
  if (!run.from_posix && present.modified.seconds <= wanted.modified.seconds) co_return false;
  const std::optional<meta::Time> recorded = co_await item.to->recorded_time(copy);
  if (recorded) co_return has_same_time(wanted.modified, *recorded);
  // The ctime shows a rename, or a write that has restored the mtime.
  co_return present.modified.seconds > std::max(wanted.modified.seconds, wanted.changed.seconds);
}

Task<Result<void>> check_replaceable(Run& run, const Item& item, std::optional<Entry> old) {
  if (old && !old->is_directory()) co_await check_not_replica(run, *old, item.path, &item.source);
  if (!old || !old->is_directory() || run.options.delete_extra || !run.to_posix) co_return Result<void>();
  co_return fail(Errc::is_directory, "the destination has a directory of this name; --delete replaces it");
}

Task<Result<void>> clear_partial(Folder& folder, std::string name) {
  const std::optional<Entry> left = co_await find_entry(&folder, std::move(name));
  if (left) co_await folder.remove(*left);
  co_return Result<void>();
}

Task<Result<void>> put_in_place(Run& run, const Item& item, std::string temporary, std::optional<Entry> old) {
  if (old && old->is_directory() && !co_await remove_tree(run, *item.to, *old, item.path)) {
    co_await clear_partial(*item.to, temporary);
    co_return fail(Errc::not_empty,
                   "the destination has a directory of this name, with entries that must stay");
  }
  const Result<void> renamed = co_await item.to->rename(temporary, item.name).result();
  // Default retention would lock it, too.
  if (!renamed && renamed.error().code == Errc::not_permitted)
    (void)co_await clear_partial(*item.to, std::move(temporary)).result();
  co_return renamed;
}

// An overlapping run replaces a partial file with its own, which may be incomplete.
Task<Result<void>> check_own_partial(const Item& item, std::string name, InodeId written) {
  const std::optional<Entry> partial = co_await find_entry(item.to, std::move(name));
  if (partial && partial->inode.id == written) co_return Result<void>();
  co_return fail(Errc::exists, "its temporary file was replaced or removed");
}

Task<Result<InodeId>> copy_special(Run& run, const Item& item, std::string name) {
  if (name != item.name) co_await clear_partial(*item.to, name);
  Entry copy = co_await item.to->make(std::move(name), initial_inode(run, item));
  co_await load_xattrs(run, *item.to, copy);
  co_await apply_change(*item.to, copy, difference(run, item.source, copy));
  co_return copy.inode.id;
}

// Returns false if `copy` may be another source file's: the source has separated their hard links.
bool claim_copy(Run& run, const Entry& source, const Entry& copy) {
  if (copy.inode.nlink <= 1 || !run.from_posix) return true;
  if (run.options.shards > 1 && copy.inode.nlink > source.inode.nlink) return false;  // claims are per shard
  return run.claimed_copies.try_emplace(number_of(copy), copy.inode.nlink - 1).second;
}

// Returns false if `copy` must be replaced.
Task<Result<bool>> update_copy(Run& run, const Item& item, Entry& copy) {
  if (!co_await is_current(run, item, copy)) co_return false;
  co_await load_xattrs(run, *item.to, copy);
  Change change = difference(run, item.source, copy);
  // The change would reach unrelated names.
  if (!change.empty() && copy.inode.nlink > item.source.inode.nlink) co_return false;
  if (!claim_copy(run, item.source, copy)) {
    if (run.options.verify) co_return fail(Errc::corrupt, "verify: has a hard link that the source lacks");
    co_return false;
  }
  if (change.empty()) {
    ++run.counts.unchanged;
    co_return true;
  }
  if (!run.options.dry_run) co_await apply_change(*item.to, copy, std::move(change));
  run.note(Action::update, item.path);
  co_return true;
}

// An account that cannot read has only the time of the upload, and would not notice a change before then.
Task<Result<void>> check_upload(Item& item) {
  const Result<Entry> now = co_await item.from->stat_uncached(item.source.name).result();
  if (!now && now.error().code != Errc::not_found) co_return fail(now.error());
  item.copy_is_stale = now && !is_same_version(*now, item.source);
  if (item.copy_is_stale) co_return fail(file_changed());
  co_return Result<void>();
}

Task<Result<InodeId>> sync_inode(Run& run, Item& item, std::optional<Entry> old) {
  co_await load_xattrs(run, *item.from, item.source);
  if (old && co_await update_copy(run, item, *old)) co_return old->inode.id;
  co_await check_replaceable(run, item, old);
  const bool is_file = item.source.inode.type == FileType::regular;
  InodeId copy{};
  if (run.options.dry_run) {
    if (old && old->is_directory() && run.to_posix) co_await remove_tree(run, *item.to, *old, item.path);
    if (is_file) run.counts.copied_bytes += item.source.inode.size;
  } else {
    const bool inherits = !run.from_posix && run.to_posix && old && old->inode.type == FileType::regular;
    item.replaced = inherits ? old : std::nullopt;
    const bool in_place = !run.to_posix || (!old && !is_resumable(run, item.source));
    std::string name = in_place ? item.name : partial_name(item.name);
    auto step = is_file ? copy_file(run, item, name, old.has_value()) : copy_special(run, item, name);
    copy = co_await std::move(step);
    if (!in_place) {
      co_await check_own_partial(item, name, copy);
      co_await put_in_place(run, item, name, old);
    }
    if (!run.to_posix) co_await check_upload(item);
  }
  run.note(old ? Action::replace : Action::create, item.path);
  co_return copy;
}

Task<Result<void>> sync_link(Run& run, const Item& item, std::optional<Entry> old, const LinkGroup& group) {
  if (old && old->inode.id == *group.copy) {
    const auto claim = run.claimed_copies.find(number_of(*old));
    if (claim != run.claimed_copies.end() && --claim->second == 0) run.claimed_copies.erase(claim);
    ++run.counts.unchanged;
    co_return Result<void>();
  }
  co_await check_replaceable(run, item, old);
  if (!run.options.dry_run) {
    const std::string name = old ? partial_name(item.name) : item.name;
    if (old) co_await clear_partial(*item.to, name);
    co_await item.to->link(*group.copy, group.path, name);
    if (old) co_await put_in_place(run, item, name, old);
  }
  run.note(Action::link, item.path);
  co_return Result<void>();
}

// A name is linked to the copy only if it has the version that was copied, because numbers are reused.
Task<Result<void>> sync_group_member(Run& run, Item& item, LinkGroup& group) {
  const runtime::Mutex::Guard turn = co_await group.turn.lock();
  std::optional<Entry> old = co_await find_copy(item);
  const Version version(item.source.inode);
  if (group.copy && group.version == version) {
    co_await sync_link(run, item, std::move(old), group);
    ++group.names_seen;
    co_return Result<void>();
  }
  const InodeId copy = co_await sync_inode(run, item, std::move(old));
  count_losses(run, item.source);
  if (group.copy && group.version.born == version.born)
    run.note_failure(item.path,
                     {Errc::busy, "the file changed after another of its names was copied; run again"});
  group.copy = copy;
  group.path = item.path;
  group.version = version;
  group.names_seen = 1;
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> sync_file(Run& run, Item& item) {
  const meta::Inode& inode = item.source.inode;
  if (!run.to_posix && inode.type != FileType::regular)
    co_return fail(Errc::unsupported, "a bucket holds only regular files; use --exclude");
  if (inode.nlink <= 1 || !run.to_posix) {
    std::optional<Entry> old = co_await find_copy(item);
    co_await sync_inode(run, item, std::move(old));
    count_losses(run, item.source);
    co_return Result<void>();
  }
  const FileNumber number = number_of(item.source);
  const auto at = run.links.try_emplace(number).first;
  if (!at->second) at->second = std::make_shared<LinkGroup>(run.env.executor());
  const std::shared_ptr<LinkGroup> group = at->second;
  co_await sync_group_member(run, item, *group);
  const auto found = run.links.find(number);
  if (found != run.links.end() && found->second == group && group->names_seen >= inode.nlink)
    run.links.erase(found);
  co_return Result<void>();
}

}  // namespace claudefs::migrate
