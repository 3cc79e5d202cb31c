#include <algorithm>

#include "meta/acl.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

constexpr int kCopyAttempts = 3;  // of a file that keeps changing

u64 size_of(const Entry& entry) { return entry.inode.type == FileType::regular ? entry.inode.size : 0; }

struct Prepared {
  FolderPtr folder;  // null in a dry run, if it does not exist
  bool is_new = false;
};

// Entries must not arrive in a directory that is more open than their source. A failure is reported later,
// when the directory gets all its attributes.
Task<Result<void>> copy_permissions(Folder& parent, Entry& copy, const Change& wanted) {
  const std::string acl(meta::kAccessAcl);
  Change change{.uid = wanted.uid, .gid = wanted.gid};
  if (wanted.mode) change.mode = *wanted.mode | 0700;
  if (wanted.set.contains(acl)) change.set.emplace(acl, wanted.set.at(acl));
  if (std::ranges::count(wanted.remove, acl) != 0) change.remove.push_back(acl);
  if (change.empty()) co_return Result<void>();
  (void)co_await parent.change(copy, std::move(change)).result();
  copy = co_await parent.stat(copy.name);
  co_return Result<void>();
}

Task<Result<void>> check_not_source(Run& run, Folder& parent, Entry copy) {
  bool is_source = is_same_directory(copy, run.source_directory_entry, false);
  if (!is_source && !run.source_samples.empty()) {
    // What cannot be opened or probed cannot be written either.
    const Result<FolderPtr> opened = co_await parent.open(copy).result();
    if (opened) is_source = (co_await is_source_directory(run, copy, **opened).result()).value_or(false);
  }
  if (!is_source) co_return Result<void>();
  co_return fail(Errc::invalid_argument,
                 "its copy would overwrite the source itself; rename it, or use --exclude");
}

Task<Result<Prepared>> prepare_directory(Run& run, const Item& item) {
  const bool reports = run.is_mine(item.path) && run.to_posix;
  std::optional<Entry> copy = co_await find_copy(item);
  if (copy && copy->is_directory()) {
    if (run.is_below_root(item)) co_await check_not_source(run, *item.to, *copy);
    if (run.is_below_root(item)) co_await check_not_root_replica(run, item, *copy);
    co_await load_xattrs(run, *item.to, *copy);
    Change change = difference(run, item.source, *copy);
    if (run.options.shards > 1) change.accessed = change.modified = std::nullopt;  // other shards are at work
    if (reports && change.empty()) ++run.counts.unchanged;
    if (reports && !change.empty()) run.note(Action::update, item.path);
    if (!run.options.dry_run) co_await copy_permissions(*item.to, *copy, change);
    if (!run.options.dry_run && run.to_posix && run.writer.uid == copy->inode.uid &&
        (copy->inode.mode & 0700) != 0700) {
      copy->inode.mode |= 0700;
      co_await item.to->change(*copy, {.mode = copy->inode.mode});
    }
    co_return Prepared{co_await item.to->open(*copy)};
  }
  if (copy) co_await check_not_replica(run, *copy, item.path, &item.source);
  Prepared prepared;
  if (!run.options.dry_run) {
    if (copy && run.to_posix) {
      const Result<void> removed = co_await item.to->remove(*copy).result();
      if (!removed && run.options.shards == 1) co_return fail(removed.error());
    }
    Result<Entry> made = co_await item.to->make(item.name, initial_inode(run, item)).result();
    prepared.is_new = made && run.to_posix;
    if (!made && made.error().code == Errc::exists) made = co_await item.to->stat(item.name).result();
    prepared.folder = co_await item.to->open(co_await std::move(made));
  }
  if (reports) run.note(copy ? Action::replace : Action::create, item.path);
  co_return std::move(prepared);
}

Task<Result<void>> start_entries(Run& run, const Item& parent, Folder& from, const Prepared& to,
                                 std::vector<Entry> page, runtime::Scope& children) {
  for (; !page.empty(); page = co_await in_source(from.list())) {
    for (Entry& entry : page) {
      co_await run.check_running();
      std::string path = join_path(parent.path, entry.name), name = entry.name;
      if (is_own_state(name) && run.is_mine(path) && !run.options.filter.excludes(path, entry.is_directory()))
        ++run.counts.state_not_copied;
      if (run.skips(path, entry) ||
          (!entry.is_directory() && !entry.error && !run.is_mine(shard_key(entry, path))))
        continue;
      Item item{&from, to.folder.get(), std::move(entry), std::move(name), std::move(path), to.is_new};
      if (!item.source.is_directory()) {
        runtime::Semaphore::Permit slot = co_await run.file_slots.acquire();
        children.spawn(sync_item(run, std::move(item), std::move(slot)));
      } else if (auto slot = run.directory_slots.try_acquire()) {
        children.spawn(sync_item(run, std::move(item), std::move(*slot)));
      } else {  // to wait for a slot could deadlock, because ancestors hold them
        co_await sync_item(run, std::move(item), {});
      }
    }
  }
  co_return Result<void>();
}

Task<Result<void>> sync_directory(Run& run, Item& item) {
  if (item.path.size() > kWalkedPathMax)
    co_return fail(Errc::name_too_long, "the path is longer than 64 KiB");
  // Nothing is replaced for a directory that cannot be read.
  const FolderPtr from = co_await in_source(item.from->open(item.source));
  if (item.source.device != 0) {  // opened by name, which may belong to another directory by now
    if (Result<Entry> opened = co_await from->stat(".").result()) {
      opened->name = item.source.name;
      item.source = std::move(*opened);
    }
  }
  if (run.is_below_root(item) && co_await in_source(is_destination_directory(run, item.source, *from)))
    co_return Result<void>();
  std::vector<Entry> page = co_await in_source(from->list());
  co_await load_xattrs(run, *item.from, item.source);
  count_losses(run, item.source);
  const Prepared to = co_await prepare_directory(run, item);
  if (!run.is_below_root(item) && to.folder) {
    run.destination_root = co_await to.folder->stat(".");
    run.destination_directory = co_await to.folder->open(*run.destination_root);
  }
  runtime::Scope children(run.env.executor());
  const Result<void> listed =
      co_await start_entries(run, item, *from, to, std::move(page), children).result();
  co_await children.join();
  co_await run.check_running();
  if (run.options.dry_run || !run.to_posix) co_return listed;
  Entry copy = co_await to.folder->stat(".");
  co_await load_xattrs(run, *to.folder, copy);
  co_await apply_change(*to.folder, copy, difference(run, item.source, copy));
  co_return listed;
}

Task<Result<void>> sync_entry(Run& run, Item& item) {
  if (item.source.error) co_return fail(*item.source.error);
  if (run.is_below_root(item)) co_await check_outside_replica(run, item.path);
  for (;;) {
    auto step = item.source.is_directory() ? sync_directory(run, item) : sync_file(run, item);
    Result<void> done = co_await std::move(step).result();
    if (done || !lacks_space(done.error().code) || run.env.now() >= run.space_expected_until) co_return done;
    co_await run.env.executor().sleep(std::chrono::seconds(1));
    co_await run.check_running();
    item.to_is_new = false;
  }
}

// If a file has changed since it was listed, this copies its present version.
Task<Result<void>> sync_latest(Run& run, Item& item) {
  for (int attempt = 1;; ++attempt) {
    Result<void> done = co_await sync_entry(run, item).result();
    if (done || !suggests_change(done.error().code)) co_return done;
    // The error may also be the destination's.
    Result<Entry> now = co_await item.from->stat_uncached(item.source.name).result();
    if (!now && now.error().code == Errc::not_found) {
      ++run.counts.vanished;
      co_return Result<void>();
    }
    if (!now || attempt == kCopyAttempts || item.source.error || item.source.is_directory() ||
        now->is_directory() || is_same_version(*now, item.source))
      co_return done;
    item.source = std::move(*now);
    item.to_is_new = false;
  }
}

}  // namespace

Task<void> sync_item(Run& run, Item item, [[maybe_unused]] runtime::Semaphore::Permit slot) {
  Result<void> done = co_await sync_latest(run, item);
  ++run.counts.entries;
  run.counts.bytes += size_of(item.source);
  if (done) co_return;
  if (item.copy_is_stale) done.error().text += " (with --checksum: the outdated object may look current)";
  co_await run.note_error(item.path, done.error());
}

// Ignores errors, which the copy reports.
Task<void> count_source(Run& run, Folder& parent, Entry entry, std::string path,
                        [[maybe_unused]] runtime::Semaphore::Permit slot) {
  if (!entry.is_directory() && !run.is_mine(shard_key(entry, path))) co_return;
  ++run.counts.expected_entries;
  run.counts.expected_bytes += size_of(entry);
  if (!entry.is_directory() || path.size() > kWalkedPathMax) co_return;
  const Result<FolderPtr> folder = co_await parent.open(std::move(entry));
  runtime::Scope children(run.env.executor());
  while (folder && !run.counts.expected_all && !run.progress.abort) {
    Result<std::vector<Entry>> page = co_await (*folder)->list();
    if (!page || page->empty()) break;
    for (Entry& child : *page) {
      std::string below = join_path(path, child.name);
      if (run.skips(below, child)) continue;
      if (auto free = child.is_directory() ? run.counting_slots.try_acquire() : std::nullopt)
        children.spawn(count_source(run, **folder, std::move(child), std::move(below), std::move(*free)));
      else
        co_await count_source(run, **folder, std::move(child), std::move(below), {});
    }
  }
  co_await children.join();
}

}  // namespace claudefs::migrate
