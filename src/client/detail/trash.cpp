#include "client/trash.h"

#include <algorithm>
#include <ranges>
#include <set>

#include <fmt/format.h>

#include "client/detail/restore/attributes.h"
#include "meta/acl.h"
#include "meta/hlc.h"

namespace claudefs::client {

using runtime::Task;

namespace {

constexpr u64 kClocksDiffer = 600'000;  // milliseconds by which the clocks of two nodes may differ
constexpr u32 kDeepest = 4096;          // directories; a path has 4096 bytes

std::string joined(const std::string& directory, const std::string& name) { return directory + "/" + name; }

std::string unknown_path(InodeId directory) { return fmt::format("?{:x}", directory); }
std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }
std::string name_of(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// The root's path is "", so that every path below it begins with "/".
std::string normal(std::string path) {
  while (!path.empty() && path.back() == '/') path.pop_back();
  return path;
}
bool is_below(const std::string& path, const std::string& directory) {
  return path.size() > directory.size() && path.starts_with(directory) && path[directory.size()] == '/';
}

AllAttributes attributes_of(const Inode& inode, const std::vector<meta::Xattr>& xattrs) {
  AllAttributes all{inode, {}};
  for (const meta::Xattr& xattr : xattrs) all.xattrs[xattr.name] = xattr.value.text();
  return all;
}

// A directory has this attribute until it gets its final ones, so that a later restore can complete it.
constexpr const char* kUnfinishedXattr = "user.claudefs.restoring";

std::string unfinished_mark(const Trashed& entry) {
  return fmt::format("{:x}-{:x}", entry.inode, entry.removed);
}

// Whether an interrupted restore has made `directory` for `entry`, and nobody has opened it since.
Task<bool> is_unfinished(FileSystem* files, InodeId directory, const Trashed* entry, Caller caller) {
  const Result<Inode> now = co_await files->get_attributes(directory).result();
  if (!now || (now->mode & 077) != 0 || (now->uid != caller.uid && now->uid != entry->attributes.uid))
    co_return false;
  const Result<Buffer> mark = co_await files->get_xattr(directory, kUnfinishedXattr, caller).result();
  if (!mark) co_return false;
  co_return mark->text() == unfinished_mark(*entry);
}

}  // namespace

Task<Result<void>> Trash::read_rows() {
  for (u16 shard = 0; shard < files_.shard_count(); ++shard) {
    meta::TrashPlace after;
    for (bool end = false; !end;) {
      meta::ListTrashReply page = co_await files_.list_trash(ShardId{shard}, after, caller_);
      page.parents_born.resize(page.rows.size());
      for (std::size_t i = 0; i < page.rows.size(); ++i)
        rows_.push_back({std::move(page.rows[i]), page.parents_born[i]});
      after = page.next;
      end = page.end;
    }
  }
  for (const Row& row : rows_) {
    if (row.inode.type != FileType::directory) continue;
    removed_directories_[{row.inode.id, row.removed}] = &row;
    by_birth_[{row.inode.id, row.inode.born}] = &row;
  }
  co_return Result<void>();
}

bool Trash::Removal::may_have_been_in(meta::Time birth) const {
  if (parent_born != meta::Time{}) return birth == parent_born;
  return birth <= changed && birth <= std::max(born, meta::time_of(at));
}

// A directory that is made again under its old name has its old ID, wherever its predecessor was moved. So
// only the time of birth identifies it.
Trash::Parent Trash::parent_of_entry(const Removal& entry) const {
  if (entry.parent_born == meta::Time{}) return infer_parent(entry);
  const auto found = by_birth_.find({entry.parent, entry.parent_born});
  return {found == by_birth_.end() ? nullptr : found->second};
}

// For rows of older releases: the directory that existed at the removal. Another shard may stamp the entry's
// row later than its directory's. Then its ctime decides, which the same clock has set as the directory's.
// But a write through an open descriptor may have advanced that since.
Trash::Parent Trash::infer_parent(const Removal& entry) const {
  const auto first =
      removed_directories_.lower_bound({entry.parent, meta::hlc_before(entry.at, kClocksDiffer)});
  for (const auto& [key, old] : std::ranges::subrange(first, removed_directories_.end())) {
    if (key.first != entry.parent || !entry.may_have_been_in(old->inode.born)) break;
    const meta::Time end = std::max(old->inode.changed, meta::time_of(old->removed));
    if (old->removed >= entry.at || entry.changed <= end) return {old};
    if (entry.changed > meta::time_of(entry.at) && entry.born <= end) return {.is_ambiguous = true};
  }
  return {};
}

Task<Trash::Place> Trash::place_in_living(Removal entry) {
  if (!living_.contains(entry.parent)) {
    const Result<std::string> path = co_await paths_->path_of(entry.parent).result();
    const Result<Inode> inode = co_await files_.get_exact_attributes(entry.parent).result();
    living_[entry.parent] = path && inode ? std::optional(Living{inode->born, normal(*path)}) : std::nullopt;
  }
  const std::optional<Living>& living = living_.at(entry.parent);
  if (living && entry.may_have_been_in(living->born)) co_return Place{living->path};
  co_return Place{unknown_path(entry.parent), false};
}

// Where the entry's directory was when the entry was removed.
Task<Trash::Place> Trash::place_of(Removal entry, u32 depth) {
  const Parent parent = parent_of_entry(entry);
  const Row* const gone = parent.removed;
  if (parent.is_ambiguous) co_return Place{unknown_path(entry.parent), false};
  if (gone == nullptr || depth == kDeepest) co_return co_await place_in_living(entry);
  Place place = co_await place_of(removal_of(*gone), depth + 1);
  place.path = joined(place.path, gone->name);
  co_return place;
}

Task<Result<void>> Trash::load() {
  rows_.clear();
  removed_directories_.clear();
  by_birth_.clear();
  living_.clear();
  paths_.emplace(files_);
  replaced_.clear();
  found_.clear();
  entries_.clear();
  co_await read_rows();
  for (const Row& row : rows_) {
    Place place = co_await place_of(removal_of(row));
    entries_.push_back({row.inode.id, row.removed, joined(place.path, row.name), place.known, row.inode,
                        row.xattrs, row.parent, row.parent_born});
  }
  std::ranges::sort(entries_, [](const Trashed& a, const Trashed& b) {
    return a.path != b.path ? a.path < b.path : a.removed > b.removed;
  });
  std::vector<Trashed> kept;
  std::set<std::string> directories;
  for (Trashed& entry : entries_) {
    if (entry.is_directory()) {
      if (!directories.insert(entry.path).second) continue;
      const Result<Inode> now = co_await find(entry.path).result();
      bool is_replaced = now && now->type == FileType::directory;
      if (is_replaced) is_replaced = !co_await is_unfinished(&files_, now->id, &entry, caller_);
      if (is_replaced) {
        replaced_[entry.path] = entry;
        continue;
      }
    }
    kept.push_back(std::move(entry));
  }
  entries_ = std::move(kept);
  co_return Result<void>();
}

Task<Result<Inode>> Trash::find(std::string path) {
  if (!path.empty() && path.front() != '/') co_return Inode();
  if (const auto known = found_.find(path); known != found_.end()) {
    Inode directory;
    directory.id = known->second;
    directory.type = FileType::directory;
    co_return directory;
  }
  Result<Inode> inode = co_await files_.resolve(path).result();
  const bool is_absent =
      !inode && (inode.error().code == Errc::not_found || inode.error().code == Errc::not_directory);
  if (is_absent) co_return Inode();
  if (inode && inode->type == FileType::directory) found_[path] = inode->id;
  co_return inode;
}

Task<std::optional<Trashed>> Trash::pattern_of(std::string path) {
  const auto first = std::ranges::lower_bound(entries_, path, {}, &Trashed::path);
  for (auto entry = first; entry != entries_.end() && entry->path == path; ++entry)
    if (entry->is_directory()) co_return *entry;
  if (const auto old = replaced_.find(path); old != replaced_.end()) co_return old->second;
  const Result<Inode> there = co_await find(path).result();
  if (!there || there->type != FileType::directory) co_return std::nullopt;
  const Result<Inode> attributes = co_await files_.get_attributes(there->id).result();
  if (!attributes) co_return std::nullopt;
  Trashed like{there->id, {}, path, true, *attributes, {}};
  if (caller_.uid != 0 && caller_.uid != attributes->uid) {
    // The same permissions would mean something else with another owner.
    like.attributes = {.type = FileType::directory,
                       .mode = 0700,
                       .uid = caller_.uid,
                       .gid = caller_.gid,
                       .accessed = attributes->accessed,
                       .modified = attributes->modified};
    co_return like;
  }
  const Result<AllAttributes> all = co_await read_all_attributes(&files_, *attributes, caller_).result();
  if (!all) co_return std::nullopt;
  for (const auto& [name, value] : all->xattrs) like.xattrs.push_back({name, Buffer::copy_of(value)});
  co_return like;
}

// Only the owner has rights until all files are back in it; then finish_directories() sets the final ones.
Task<Result<InodeId>> Trash::make_directory(std::string path, Trashed like) {
  NewNode node;
  node.parent = co_await directory_for(parent_of(path));
  node.name = name_of(path);
  node.type = FileType::directory;
  node.mode = 0700;
  node.caller = caller_;
  const Inode made = co_await files_.make_directory(node);
  found_[path] = made.id;
  if (like.removed != meta::Hlc{}) {
    const Buffer mark = Buffer::copy_of(unfinished_mark(like));
    (void)co_await files_.set_xattr(made.id, kUnfinishedXattr, mark, meta::XattrMode::set, caller_).result();
  }
  made_[path] = std::move(like);
  co_await files_.caching().revoke_name(node.parent, node.name);  // after the mark, because it can wait
  co_return made.id;
}

Task<Result<InodeId>> Trash::directory_for(std::string path) {
  const Inode there = co_await find(path);
  if (there.type == FileType::directory) co_return there.id;
  if (there.type != FileType::none)
    co_return fail(Errc::not_directory,
                   fmt::format("{} is no directory now; choose another place with --to", path));
  // With another target (--to), only directories below that target are made.
  std::optional<Trashed> like;
  if (to_ == from_)
    like = co_await pattern_of(path);
  else if (path == to_ || is_below(path, to_))
    like = co_await pattern_of(from_ + path.substr(to_.size()));
  if (!like)
    co_return fail(
        Errc::not_found,
        fmt::format("directory {} is not there; make it, or choose another place with --to", path));
  co_return co_await make_directory(std::move(path), std::move(*like)).result();
}

// The directories that were removed after a file may have been all that protected it. Those that take their
// places can be others of the same names.
Task<Result<void>> Trash::check_privacy(Trashed entry, std::string target) {
  Removal above{entry.parent, entry.parent_born, entry.removed, entry.attributes.born,
                entry.attributes.changed};
  // With --to, the user has chosen what lies above that path.
  for (target = parent_of(target);
       !target.empty() && (to_ == from_ || target == to_ || is_below(target, to_));
       target = parent_of(target)) {
    const Row* const gone = parent_of_entry(above).removed;
    if (gone == nullptr) break;
    const Row& old = *gone;
    above = removal_of(old);
    AllAttributes now;
    if (const auto made = made_.find(target); made != made_.end()) {
      if (made->second.inode == old.inode.id && made->second.removed == old.removed) continue;
      now = attributes_of(made->second.attributes, made->second.xattrs);
    } else {
      now.inode = co_await files_.get_attributes((co_await find(target)).id);
      if ((now.inode.flags & meta::kHasAccessAcl) != 0)
        now.xattrs[std::string(meta::kAccessAcl)] =
            (co_await files_.get_xattr(now.inode.id, std::string(meta::kAccessAcl))).text();
    }
    if (!admits_no_others(now, attributes_of(old.inode, old.xattrs), caller_))
      co_return fail(Errc::not_permitted,
                     fmt::format("{} is open to more users than the directory that it was in; choose another "
                                 "place with --to",
                                 target));
  }
  co_return Result<void>();
}

// From the inside out, so that a directory opens only when all that is in it is complete.
Task<void> Trash::finish_directories(Restored* out) {
  const AttributeRestorer restorer{files_, router_, caller_};
  for (const auto& [path, like] : std::views::reverse(made_)) {
    Result<void> limited;
    if (like.removed != meta::Hlc{} && like.attributes.quota_directory == like.inode)
      limited = co_await restorer.give_quota(found_.at(path), like.attributes).result();
    const Result<void> given =
        co_await restorer.give(found_.at(path), attributes_of(like.attributes, like.xattrs)).result();
    for (const Result<void>& done : {limited, given})
      if (!done) out->failures.push_back(fmt::format("{}: {}", path, done.error().text));
  }
  made_.clear();
}

Task<Result<void>> Trash::restore_one(const Trashed& entry, std::string target, Restored* out) {
  if (!target.starts_with('/'))
    co_return fail(Errc::not_found, "the directory it was in is forgotten; choose a place with --to");
  if (entry.is_directory()) {
    const Inode there = co_await find(target);
    if (there.type == FileType::directory) {
      const bool is_resumed = co_await is_unfinished(&files_, there.id, &entry, caller_);
      if (is_resumed && made_.emplace(target, entry).second) ++out->directories;
      co_return Result<void>();
    }
    if (there.type != FileType::none) co_return fail(Errc::exists);
    co_await make_directory(target, entry);
    ++out->directories;
    co_return Result<void>();
  }
  const InodeId parent = co_await directory_for(parent_of(target));
  co_await check_privacy(entry, target);
  co_await files_.restore_file(entry.inode, parent, name_of(target), caller_);
  co_await files_.caching().revoke_name(parent, name_of(target));
  ++out->files;
  co_return Result<void>();
}

Task<Result<Restored>> Trash::restore(std::string path, InodeId inode, bool all_below, std::string to) {
  std::vector<const Trashed*> chosen;
  from_ = normal(std::move(path));
  for (const Trashed& entry : entries_) {
    const bool wanted = inode != InodeId{}
                            ? entry.inode == inode
                            : entry.path == from_ || (all_below && is_below(entry.path, from_));
    if (wanted && (chosen.empty() || chosen.back()->path != entry.path)) chosen.push_back(&entry);
  }
  if (chosen.empty())
    co_return fail(Errc::not_found,
                   fmt::format("nothing that can be restored was at {}; see `claudefs trash list`",
                               from_.empty() ? "/" : from_));
  if (inode != InodeId{}) from_ = chosen.front()->path;
  to_ = to.empty() ? from_ : normal(std::move(to));
  // An interrupted restore may also have made the directories above.
  for (const Trashed& above : entries_) {
    if (to_ != from_ || !above.is_directory() || !is_below(from_, above.path) || !found_.contains(above.path))
      continue;
    const bool is_resumed = co_await is_unfinished(&files_, found_.at(above.path), &above, caller_);
    if (is_resumed) made_.emplace(above.path, above);
  }
  Restored out;
  for (const Trashed* entry : chosen) {
    const std::string target = to_ + entry->path.substr(from_.size());
    const Result<void> done = co_await restore_one(*entry, target, &out).result();
    if (done) continue;
    const bool taken = done.error().code == Errc::exists;
    out.failures.push_back(fmt::format(
        "{}: {}", target, taken ? "the name is taken; choose another with --to" : done.error().text));
  }
  co_await finish_directories(&out);
  co_return out;
}

Task<Result<meta::EmptyTrashReply>> Trash::empty(meta::Hlc before) {
  meta::EmptyTrashReply sum;
  for (u16 shard = 0; shard < files_.shard_count(); ++shard) {
    meta::TrashPlace after;
    for (bool end = false; !end;) {
      const meta::EmptyTrashReply done = co_await files_.empty_trash(ShardId{shard}, after, before, caller_);
      sum.files += done.files;
      sum.bytes += done.bytes;
      after = done.next;
      end = done.end;
    }
  }
  co_return sum;
}

}  // namespace claudefs::client
