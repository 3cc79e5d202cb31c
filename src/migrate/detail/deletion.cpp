// --delete: a pass of its own, after a copy without failures, and on request also before the copy. A name
// goes only if the source says that it does not exist. The first failure ends the pass.
#include "meta/s3_state.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

using Partials = std::map<std::string, Entry>;  // by name

// A directory of the source that is being compared.
struct Branch {
  const Item& item;
  const Branch* parent;
};

Task<Result<void>> prune_directory(Run& run, Item item, const Branch* parent);

// An open directory that was replaced and is being removed looks as if its files were deleted.
Task<Result<void>> check_source_path(Run& run, const Branch* branch) {
  for (; run.from_posix && branch->parent != nullptr; branch = branch->parent) {
    const Entry& opened = branch->item.source;
    const std::optional<Entry> now = co_await in_source(find_entry(branch->item.from, opened.name));
    if (!is_same_directory(opened, now, true))
      co_return fail(Errc::busy,
                     "its source directory was moved, replaced or removed during the run; run again");
  }
  co_return co_await check_source_root(run).result();
}

bool is_protected(const Run& run, const std::string& path, const Entry& entry) {
  if (entry.name.starts_with(kPartialPrefix)) return false;
  return run.options.filter.excludes(path, entry.is_directory()) ||
         is_same_directory(entry, run.source_root, true);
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
  std::optional<Entry> source = co_await find_entry(&from, copy.name);
  // A bucket may have an object and a prefix of one name.
  if (source && !run.to_posix && source->is_directory() != copy.is_directory()) source.reset();
  if (source && is_snapshots_directory(*source)) source.reset();
  if (!source && run.is_mine(path)) {
    co_await check_source_path(run, &branch);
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
  if (done) co_return;
  run.counts.deletion_skipped = true;
  co_await run.note_error(path, done.error());
}

// A partial file stays while the shard that copies its source file may write or resume it.
Task<Result<void>> prune_partials(Run& run, Folder& from, Folder& to, const std::string& parent,
                                  Partials partials) {
  std::vector<Entry> unused;
  while (!partials.empty() && (run.options.shards > 1 || !run.has_copied)) {
    co_await run.check_running();
    const std::vector<Entry> page = co_await in_source(from.list());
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
    if (!removed && removed.error().code != Errc::not_found) co_return fail(removed.error());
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
  const FolderPtr from = co_await item.from->open(item.source);
  co_await make_changeable(run, *item.to, *copy);
  const FolderPtr to = co_await item.to->open(*copy);
  const Branch branch{item, parent};
  runtime::Scope children(run.env.executor());
  const Result<void> listed = co_await prune_entries(run, branch, *from, *to, children).result();
  co_await children.join();
  if (run.options.dry_run || !run.to_posix) co_return listed;
  const Entry now = co_await to->stat(".");
  Change restore;
  if (now.inode.mode != before.mode && copy->inode.mode != before.mode) restore.mode = before.mode;
  if (run.from_posix && !has_same_time(run, item.source.inode, now.inode))
    restore.modified = item.source.inode.modified;
  if (!restore.empty() && !meta::is_settled_s3_state(item.name, item.source.inode, now.inode))
    co_await to->change(now, std::move(restore));
  co_return listed;
}

}  // namespace

Task<Result<bool>> remove_tree(Run& run, Folder& parent, Entry entry, std::string path) {
  co_await run.check_running();
  if (entry.error) co_return fail(*entry.error);
  if (is_same_directory(entry, run.source_root, true)) co_return false;
  if (run.to_posix && entry.is_directory() && meta::is_s3_state(path)) co_return false;
  bool is_empty = true;
  if (entry.is_directory()) {
    co_await make_changeable(run, parent, entry);
    const FolderPtr folder = co_await parent.open(entry);
    for (std::vector<Entry> page = co_await folder->list(); !page.empty(); page = co_await folder->list())
      for (Entry& child : page) {
        const std::string below = join_path(path, child.name);
        if (is_protected(run, below, child) || !co_await remove_tree(run, *folder, std::move(child), below))
          is_empty = false;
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
