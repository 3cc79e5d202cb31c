// --delete: a pass of its own, after a copy without failures, and on request also before the copy. A name
// goes only if the source says that it does not exist. A failure in the source ends the pass.
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

using Partials = std::map<std::string, Entry>;  // by name

// A directory of the source that is being compared.
struct Branch {
  const Item& item;
  const Branch* parent;
  Entry copy;
  mutable runtime::Mutex probing;
  mutable std::optional<Result<void>> checked;  // by check_branch(), before the first deletion
};

Task<Result<void>> prune_directory(Run& run, Item item, const Branch* parent);

template <class T>
Task<Result<T>> or_end_pass(Run& run, Task<Result<T>> call) {
  Result<T> result = co_await std::move(call).result();
  if (!result) run.counts.deletion_skipped = true;
  co_return std::move(result);
}

// An open directory that was replaced and is being removed looks as if its files were deleted.
Task<Result<void>> check_source_path(Run& run, const Branch* branch) {
  for (; run.from_posix && branch->parent != nullptr; branch = branch->parent) {
    const Entry& opened = branch->item.source;
    const std::optional<Entry> now = co_await in_source(find_entry(branch->item.from, opened.name));
    if (!is_unreplaced(opened, now))
      co_return fail(Errc::busy,
                     "its source directory was moved, replaced or removed during the run; run again");
  }
  co_return co_await check_source_root(run).result();
}

bool is_protected(const Run& run, const std::string& path, const Entry& entry) {
  if (entry.name.starts_with(kPartialPrefix)) return false;
  return run.options.filter.excludes(path, entry.is_directory()) || is_own_state(entry.name) ||
         entry.name.starts_with(kProbePrefix) || is_lost_and_found(entry.name) ||
         is_same_directory(entry, run.source_directory_entry, true);
}

// A source that a bucket shows under another name. A dry run or --verify would take it for an extra
// directory.
Task<Result<void>> check_not_aliased(Run& run, Entry directory, Folder& opened) {
  if (run.source_samples.empty() || !co_await is_source_directory(run, std::move(directory), opened))
    co_return Result<void>();
  co_return fail(Errc::invalid_argument, "this is the source under another name, so it stays; use --exclude");
}

Task<Result<void>> check_branch(Run& run, const Branch& branch, Folder& to) {
  const runtime::Mutex::Guard alone = co_await branch.probing.lock();
  if (!branch.checked) branch.checked = co_await check_not_aliased(run, branch.copy, to).result();
  co_return *branch.checked;
}

Task<Result<void>> make_changeable(Run& run, Folder& parent, Entry& directory) {
  if (run.options.dry_run || !run.to_posix || run.writer.uid != directory.inode.uid ||
      (directory.inode.mode & 0700) == 0700)
    co_return Result<void>();
  directory.inode.mode |= 0700;
  co_return co_await parent.change(directory, {.mode = directory.inode.mode}).result();
}

Task<Result<void>> prune_entry(Run& run, const Branch& branch, Folder& from, Folder& to, Entry copy,
                               std::string path) {
  if (copy.error && copy.error->code == Errc::not_found) co_return Result<void>();
  if (copy.error) co_return fail(*copy.error);
  if (!copy.is_directory() && !run.is_mine(path)) co_return Result<void>();
  std::optional<Entry> source = co_await or_end_pass(run, in_source(find_entry(&from, copy.name)));
  // A bucket may have an object and a prefix of one name.
  if (source && !run.to_posix && source->is_directory() != copy.is_directory()) source.reset();
  if (source && is_snapshots_directory(*source)) source.reset();
  if (!source && run.is_mine(path)) {
    co_await or_end_pass(run, check_source_path(run, &branch));
    co_await check_branch(run, branch, to);
    co_await remove_tree(run, to, copy, path);
  }
  if (source && source->is_directory() && copy.is_directory() &&
      !is_same_directory(*source, run.destination_root, false))
    co_await prune_directory(run, {&from, &to, std::move(*source), copy.name, path}, &branch);
  co_return Result<void>();
}

Task<void> prune_or_report(Run& run, const Branch& branch, Folder& from, Folder& to, Entry copy,
                           std::string path, [[maybe_unused]] runtime::Semaphore::Permit slot) {
  const Result<void> done = co_await prune_entry(run, branch, from, to, std::move(copy), path);
  if (!done) co_await run.note_error(path, done.error());
}

// A partial file stays while the shard that copies its source file may write or resume it.
Task<Result<void>> prune_partials(Run& run, Folder& from, Folder& to, const std::string& parent,
                                  Partials partials) {
  std::vector<Entry> unused;
  while (!partials.empty() && (run.options.shards > 1 || !run.has_copied)) {
    co_await run.check_running();
    const std::vector<Entry> page = co_await or_end_pass(run, in_source(from.list()));
    if (page.empty()) break;
    for (const Entry& entry : page) {
      const std::string path = join_path(parent, entry.name);
      if (entry.is_directory() || run.skips(path, entry)) continue;
      auto partial = partials.extract(partial_name(entry.name));
      if (partial && run.has_copied && run.is_mine(shard_key(entry, path)))
        unused.push_back(std::move(partial.mapped()));
    }
  }
  for (auto& [name, orphan] : partials)
    if (run.is_mine(join_path(parent, name))) unused.push_back(std::move(orphan));
  for (const Entry& entry : unused) {
    const Result<bool> removed = co_await remove_tree(run, to, entry, join_path(parent, entry.name)).result();
    if (!removed && removed.error().code != Errc::not_found)
      co_await run.note_error(join_path(parent, entry.name), removed.error());
  }
  co_return Result<void>();
}

Task<Result<void>> prune_entries(Run& run, const Branch& branch, Folder& from, Folder& to,
                                 runtime::Scope& children) {
  const std::string& parent = branch.item.path;
  for (Partials partials;;) {
    std::vector<Entry> page = co_await to.list();
    if (page.empty()) co_return co_await prune_partials(run, from, to, parent, std::move(partials)).result();
    for (Entry& entry : page) {
      co_await run.check_running();
      if (run.counts.deletion_skipped) co_return Result<void>();
      std::string path = join_path(parent, entry.name);
      if (is_protected(run, path, entry)) continue;
      if (entry.name.starts_with(kPartialPrefix)) {
        partials.emplace(entry.name, entry);
        continue;
      }
      std::optional<runtime::Semaphore::Permit> slot;
      if (entry.is_directory())
        slot = run.directory_slots.try_acquire();
      else
        slot = co_await run.file_slots.acquire();
      if (slot)
        children.spawn(
            prune_or_report(run, branch, from, to, std::move(entry), std::move(path), std::move(*slot)));
      else
        co_await prune_or_report(run, branch, from, to, std::move(entry), std::move(path), {});
    }
  }
}

Task<Result<void>> prune_directory(Run& run, Item item, const Branch* parent) {
  std::optional<Entry> copy = co_await find_entry(item.to, item.name);
  if (!copy || !copy->is_directory() || is_snapshots_directory(*copy)) co_return Result<void>();
  if (!run.destination_root) run.destination_root = *copy;
  const meta::Inode before = copy->inode;
  const FolderPtr from = co_await or_end_pass(run, in_source(item.from->open(item.source)));
  co_await make_changeable(run, *item.to, *copy);
  const FolderPtr to = co_await item.to->open(*copy);
  // Below the root, the entries of an aliased source would be compared with those of another directory.
  if (parent != nullptr) co_await check_not_aliased(run, *copy, *to);
  const Branch branch{item, parent, *copy, runtime::Mutex(run.env.executor()),
                      parent != nullptr ? std::optional(Result<void>()) : std::nullopt};
  runtime::Scope children(run.env.executor());
  const Result<void> listed = co_await prune_entries(run, branch, *from, *to, children).result();
  co_await children.join();
  if (run.options.dry_run || !run.to_posix) co_return listed;
  const Entry now = co_await to->stat(".");
  Change restore;
  if (now.inode.mode != before.mode && copy->inode.mode != before.mode) restore.mode = before.mode;
  if (run.from_posix && !has_same_time(item.source.inode.modified, now.inode.modified))
    restore.modified = item.source.inode.modified;
  if (!restore.empty()) co_await to->change(now, std::move(restore));
  co_return listed;
}

}  // namespace

Task<Result<bool>> remove_tree(Run& run, Folder& parent, Entry entry, std::string path) {
  co_await run.check_running();
  if (entry.error) co_return fail(*entry.error);
  if (is_lost_and_found(entry.name) || is_same_directory(entry, run.source_directory_entry, true))
    co_return false;
  if (entry.is_mount_point) co_return fail(Errc::busy, "it is a mount point; unmount it, or use --exclude");
  co_await check_not_replica(run, entry, path, nullptr);
  bool is_empty = true;
  if (entry.is_directory()) {
    co_await make_changeable(run, parent, entry);
    const FolderPtr folder = co_await parent.open(entry);
    co_await check_not_aliased(run, entry, *folder);
    for (std::vector<Entry> page = co_await folder->list(); !page.empty(); page = co_await folder->list())
      for (Entry& child : page) {
        const std::string below = join_path(path, child.name);
        Result<bool> removed = false;
        if (!is_protected(run, below, child))
          removed = co_await remove_tree(run, *folder, std::move(child), below).result();
        if (!removed && removed.error().code == Errc::not_found) continue;
        if (!removed) co_await run.note_error(below, removed.error());
        co_await run.check_running();
        is_empty &= removed.value_or(false);
      }
  }
  if (!is_empty) co_return false;
  if (!run.options.dry_run) co_await parent.remove(entry);
  if (run.to_posix || !entry.is_directory()) run.note(Action::remove, path);
  co_return true;
}

Task<Result<void>> delete_extra(Run& run, Item directory) {
  return prune_directory(run, std::move(directory), nullptr);
}

}  // namespace claudefs::migrate
