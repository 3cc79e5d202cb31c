#include <algorithm>

#include "meta/acl.h"
#include "meta/pin.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kReportedXattrsMax = 32;

// These describe where one file system keeps a file. Elsewhere they mean nothing, or do harm.
bool describes_layout(std::string_view name) {
  constexpr std::string_view kOfLustre[] = {
      "lov",         "lmv", "dmv", "lma", "link", "som", "hsm", "fid", "version", "projid", "lfsck_namespace",
      "lfsck_bitmap"};
  if (name.starts_with("trusted.")) return std::ranges::count(kOfLustre, name.substr(8)) != 0;
  return name.starts_with("lustre.") || name.starts_with("ceph.");
}

bool keeps_xattr(const Run& run, std::string_view name) {
  if (meta::is_acl_name(name) || name.starts_with("user.")) return run.to_posix;
  return run.to_posix && run.writer.uid == 0 && !describes_layout(name) &&
         (name.starts_with("trusted.") || name.starts_with("security."));
}

// What ClaudeFS was told about an entry: an exemption from purges, a pin, or an object's version and tags.
bool is_own_setting(std::string_view name) {
  return name.starts_with("trusted.claudefs.") || name == meta::kPinXattr;
}

bool keeps_user(const Run& run, u32 uid) { return run.writer.uid == 0 || run.writer.uid == uid; }

bool keeps_group(const Run& run, u32 gid) {
  return run.writer.uid == 0 || run.writer.gid == gid || std::ranges::count(run.writer.groups, gid) != 0;
}

void add_xattr_changes(const Run& run, const Xattrs& wanted, const Xattrs& present, Change& change) {
  for (const auto& [name, value] : wanted) {
    // A change of the owner removes a capability.
    const bool will_go = name == meta::kCapability && (change.uid || change.gid);
    const auto found = present.find(name);
    if (keeps_xattr(run, name) && (found == present.end() || found->second != value || will_go))
      change.set.emplace(name, value);
  }
  for (const auto& [name, value] : present)
    if (keeps_xattr(run, name) && !wanted.contains(name) && !is_own_setting(name) &&
        name != "security.selinux")  // cannot be removed
      change.remove.push_back(name);
}

}  // namespace

bool has_same_time(meta::Time source, meta::Time copy) {
  // Lustre, for example, keeps whole seconds.
  return source.seconds == copy.seconds && (source.nanoseconds == copy.nanoseconds || copy.nanoseconds == 0);
}

Task<Result<void>> load_xattrs(Run& run, Folder& folder, Entry& entry) {
  if (run.options.xattrs && !entry.xattrs) entry.xattrs = co_await folder.read_xattrs(entry);
  co_return Result<void>();
}

meta::Inode initial_inode(const Run& run, const Item& item) {
  meta::Inode inode = item.source.inode;
  inode.mode = item.source.is_directory() ? 0777 : 0666;
  if (run.from_posix || item.replaced) inode.mode &= 0700;
  if (inode.type == FileType::symlink) inode.mode = 0777;
  return inode;
}

void count_losses(Run& run, const Entry& source) {
  if (!run.from_posix) return;
  if (run.to_posix && !(keeps_user(run, source.inode.uid) && keeps_group(run, source.inode.gid)))
    ++run.counts.owners_not_kept;
  if (!run.options.xattrs) return;
  std::map<std::string, u64>& lost = run.counts.xattrs_not_kept;
  for (const auto& [name, value] : *source.xattrs)
    if (!keeps_xattr(run, name))
      ++lost[lost.size() < kReportedXattrsMax || lost.contains(name) ? name : "(other)"];
}

Change difference(const Run& run, const Entry& source, const Entry& copy) {
  Change change;
  const meta::Inode &wanted = source.inode, &present = copy.inode;
  if (!run.to_posix) return change;
  if (!has_same_time(wanted.modified, present.modified) && (run.from_posix || !source.is_directory())) {
    change.modified = wanted.modified;
    change.accessed = wanted.accessed;
  }
  if (!run.from_posix) return change;
  if (wanted.uid != present.uid && run.writer.uid == 0) change.uid = wanted.uid;
  if (wanted.gid != present.gid && keeps_group(run, wanted.gid)) change.gid = wanted.gid;
  u16 mode = wanted.mode;  // a copy must not run as whoever made it
  if (!keeps_user(run, wanted.uid)) mode &= static_cast<u16>(~meta::kSetUser);
  if (!keeps_group(run, wanted.gid)) mode &= static_cast<u16>(~meta::kSetGroup);
  if (run.options.xattrs) add_xattr_changes(run, *source.xattrs, *copy.xattrs, change);
  const bool may_lose_bits = change.uid || change.gid || change.set.contains(std::string(meta::kAccessAcl));
  if (wanted.type != FileType::symlink && (mode != present.mode || may_lose_bits)) change.mode = mode;
  return change;
}

Task<Result<void>> inherit_permissions(Run& run, Folder& folder, Entry old, Entry copy) {
  const std::string acl(meta::kAccessAcl);
  if (!old.xattrs) old.xattrs = co_await folder.read_xattrs(old);
  if (!copy.xattrs) copy.xattrs = co_await folder.read_xattrs(copy);
  // In a shared directory, anybody may have put a file there in order to own its successor.
  bool is_planted = false;
  if (old.inode.uid != copy.inode.uid) {
    const Entry directory = co_await folder.stat(".");
    is_planted = (directory.inode.mode & 01002) != 0 && old.inode.uid != directory.inode.uid;
  }
  Change change{.mode = static_cast<u16>(old.inode.mode & 0777)};
  const bool has_acl = old.xattrs->contains(acl);
  if (!is_planted && (old.inode.gid == copy.inode.gid || keeps_group(run, old.inode.gid))) {
    if (old.inode.uid != copy.inode.uid && keeps_user(run, old.inode.uid)) change.uid = old.inode.uid;
    if (old.inode.gid != copy.inode.gid) change.gid = old.inode.gid;
    if (has_acl) change.set.emplace(acl, old.xattrs->at(acl));
  } else {
    const bool is_public = !has_acl && (old.inode.mode & 044) == 044;
    change.mode = static_cast<u16>(old.inode.mode & (is_public ? 0755 : 0700));
  }
  if (change.set.empty() && copy.xattrs->contains(acl)) change.remove.push_back(acl);
  co_return co_await folder.change(std::move(copy), std::move(change)).result();
}

// An ordinary user needs write permission for user.* attributes, and an ACL may take that away.
Task<Result<void>> apply_change(Folder& folder, Entry entry, Change change) {
  const auto is_users = [](const std::string& name) { return name.starts_with("user."); };
  Change first, last;
  for (auto at = change.set.begin(); at != change.set.end();) {
    const auto next = std::next(at);
    if (is_users(at->first))
      first.set.insert(change.set.extract(at));
    else if (at->first == meta::kCapability)
      last.set.insert(change.set.extract(at));
    at = next;
  }
  first.remove = std::exchange(change.remove, {});
  if ((entry.inode.mode & 0200) == 0 && (!first.set.empty() || std::ranges::any_of(first.remove, is_users))) {
    co_await folder.change(entry, {.mode = entry.inode.mode | 0200});
    change.mode = change.mode.value_or(entry.inode.mode);
  }
  for (Change* step : {&first, &change, &last})
    if (!step->empty()) co_await folder.change(entry, std::move(*step));
  co_return Result<void>();
}

}  // namespace claudefs::migrate
