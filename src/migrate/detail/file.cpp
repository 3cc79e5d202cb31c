// A new file is written in place. A replacement gets a temporary name first, so that a failure leaves the
// old file as it was.
#include "meta/names.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

// The same in every run, so that the next one finds what this one leaves.
std::string partial_name(const std::string& name) {
  return fmt::format("{}{:016x}", kPartialPrefix, meta::hash_of_name(name));
}

Task<Result<bool>> is_current(Run& run, const Item& item, const Entry& copy) {
  const meta::Inode &wanted = item.source.inode, &present = copy.inode;
  if (wanted.type != present.type || wanted.target != present.target || wanted.rdev != present.rdev)
    co_return false;
  if (wanted.type != FileType::regular) co_return true;
  if (wanted.size != present.size) co_return false;
  if (run.options.checksum) co_return co_await has_same_content(run, item, copy);
  co_return has_same_time(run, wanted, present);
}

Result<void> check_replaceable(const Run& run, const std::optional<Entry>& old) {
  if (!old || !old->is_directory() || run.options.delete_extra || !run.to_posix) return {};
  return fail(Errc::is_directory, "the destination has a directory of this name; --delete replaces it");
}

Task<Result<void>> clear_partial(Folder& folder, std::string name) {
  const std::optional<Entry> left = co_await find_entry(&folder, std::move(name));
  if (left) co_await folder.remove(*left);
  co_return Result<void>();
}

Task<Result<void>> put_in_place(Run& run, const Item& item, std::string temporary, std::optional<Entry> old) {
  if (old && old->is_directory() && !co_await remove_tree(run, *item.to, *old, item.path)) {
    co_await clear_partial(*item.to, temporary);
    co_return fail(Errc::not_empty, "the destination has a directory of this name, with excluded entries");
  }
  co_return co_await item.to->rename(std::move(temporary), item.name).result();
}

Task<Result<Copied>> copy_special(Run& run, const Item& item, std::string name) {
  if (name != item.name) co_await clear_partial(*item.to, name);
  Entry copy = co_await item.to->make(std::move(name), initial_inode(run, item.source));
  co_await load_xattrs(run, *item.to, copy);
  co_await apply_change(*item.to, copy, difference(run, item.source, copy));
  co_return Copied{copy.inode.id};
}

Task<Result<Copied>> sync_inode(Run& run, Item& item, std::optional<Entry> old) {
  co_await load_xattrs(run, *item.from, item.source);
  count_losses(run, item.source);
  if (old && co_await is_current(run, item, *old)) {
    co_await load_xattrs(run, *item.to, *old);
    Change change = difference(run, item.source, *old);
    if (change.empty()) {
      ++run.counts.unchanged;
      co_return Copied{old->inode.id};
    }
    if (old->inode.nlink <= item.source.inode.nlink) {  // else the change would reach unrelated names
      if (!run.options.dry_run) co_await apply_change(*item.to, *old, std::move(change));
      run.note(Action::update, item.path);
      co_return Copied{old->inode.id};
    }
  }
  co_await check_replaceable(run, old);
  const bool is_file = item.source.inode.type == FileType::regular;
  Copied copied;
  if (run.options.dry_run) {
    if (old && old->is_directory() && run.to_posix) co_await remove_tree(run, *item.to, *old, item.path);
    if (is_file) run.counts.copied_bytes += item.source.inode.size;
  } else {
    const bool in_place = !run.to_posix || (!old && !is_resumable(run, item.source));
    const std::string name = in_place ? item.name : partial_name(item.name);
    copied = co_await (is_file ? copy_file(run, item, name, old.has_value()) : copy_special(run, item, name));
    if (!in_place) co_await put_in_place(run, item, name, old);
  }
  run.note(old ? Action::replace : Action::create, item.path);
  co_return copied;
}

Task<Result<void>> sync_link(Run& run, const Item& item, std::optional<Entry> old, const LinkGroup& group) {
  if (old && old->inode.id == *group.copy) {
    ++run.counts.unchanged;
    co_return Result<void>();
  }
  co_await check_replaceable(run, old);
  if (!run.options.dry_run) {
    const std::string name = old ? partial_name(item.name) : item.name;
    if (old) co_await clear_partial(*item.to, name);
    co_await item.to->link(*group.copy, group.path, name);
    if (old) co_await put_in_place(run, item, name, old);
  }
  run.note(Action::link, item.path);
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> sync_file(Run& run, Item& item) {
  const meta::Inode& inode = item.source.inode;
  if (!run.to_posix && inode.type != FileType::regular)
    co_return fail(Errc::unsupported, "a bucket holds only regular files; use --exclude");
  std::shared_ptr<LinkGroup> group;
  runtime::Mutex::Guard turn;
  if (inode.nlink > 1 && run.to_posix) {
    const auto at = run.links.try_emplace({item.source.device, inode.id}).first;
    if (!at->second) at->second = std::make_shared<LinkGroup>(run.env.executor());
    group = at->second;
    if (++group->names_seen >= inode.nlink) run.links.erase(at);
    turn = co_await group->turn.lock();
  }
  std::optional<Entry> old = co_await find_entry(item.to_is_new ? nullptr : item.to, item.name);
  if (group && group->copy) co_return co_await sync_link(run, item, std::move(old), *group).result();
  const Copied copied = co_await sync_inode(run, item, std::move(old));
  if (group) {
    group->copy = copied.inode;
    group->path = item.path;
  }
  if (copied.source_changed) co_return fail(Errc::busy, kSourceChanged);
  co_return Result<void>();
}

}  // namespace claudefs::migrate
