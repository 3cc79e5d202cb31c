#include "access/s3/detail/directories.h"

#include <algorithm>

#include "access/s3/detail/history.h"
#include "access/s3/detail/permissions.h"
#include "meta/acl.h"
#include "meta/pin.h"

namespace claudefs::access::s3 {
namespace {

bool has_original_owner(const Object& directory, const Inode& parent, const Caller& caller) {
  const Owner owner{directory.inode.uid, directory.inode.gid};
  if (directory.record.creator) return owner == *directory.record.creator;
  const Owner as_caller{caller.uid, (parent.mode & meta::kSetGroup) != 0 ? parent.gid : caller.gid};
  return owner == as_caller || owner == Owner{parent.uid, parent.gid};
}

// Whether mode and ACLs are those that a PUT gives a new directory in `parent`.
Task<Result<bool>> has_inherited_rights(client::FileSystem& files, Inode directory, Inode parent) {
  const Buffer handed_on = co_await acl_of(files, parent, meta::kDefaultAcl);
  if (handed_on != co_await acl_of(files, directory, meta::kDefaultAcl)) co_return false;
  u16 mode = 0755;
  std::string expected_acl;
  if (!handed_on.empty()) {
    meta::Acl acl = co_await meta::Acl::parse(handed_on.text());
    mode = acl.narrow(0777);
    if (!acl.is_minimal()) expected_acl = acl.format();
  }
  const Buffer present_acl = co_await acl_of(files, directory, meta::kAccessAcl);
  co_return directory.mode == (mode | (parent.mode & meta::kSetGroup)) && present_acl.text() == expected_acl;
}

Task<Result<bool>> has_own_settings(client::FileSystem& files, Inode directory, Inode parent) {
  if (directory.quota_directory == directory.id || meta::is_protected(directory) ||
      ((directory.flags ^ parent.flags) & meta::kIsPinned) != 0)
    co_return true;
  if (!co_await has_inherited_rights(files, directory, std::move(parent))) co_return true;
  const std::vector<std::string> names = co_await files.list_xattrs(directory.id);
  co_return std::ranges::any_of(names, [](const std::string& name) {
    return name != kRecordXattr && name != meta::kPinXattr && !meta::is_acl_name(name);
  });
}

// The mirror of the parent at `depth`, if it has old versions below it.
Task<Result<std::optional<Inode>>> mirror_in_use(const OpenBucket& bucket, const Location& at,
                                                 std::size_t depth) {
  std::optional<Inode> mirror = co_await bucket.private_directory("versions", false);
  for (std::size_t i = 0; mirror && i < depth; ++i)
    mirror = co_await bucket.lookup(mirror->id, at.parents[i]);
  co_return mirror&& has_subdirectories(*mirror) ? mirror : std::nullopt;
}

// Old versions below a removed directory are guarded by its mirror. So that must be up to date, and no other
// user must be able to take the name.
Task<Result<bool>> guards_versions(const OpenBucket& bucket, const Location& at, std::size_t depth,
                                   Inode directory) {
  const std::optional<Inode> mirror = co_await mirror_in_use(bucket, at, depth);
  if (!mirror) co_return false;
  const Inode& parent = at.directories[depth - 1];
  if (parent.uid != directory.uid || (parent.mode & 022) != 0) co_return true;
  const Permissions mirrored =
      co_await permissions_of(bucket.files(), co_await effective_mirror(bucket.files(), *mirror, directory));
  co_return mirrored != co_await permissions_of(bucket.files(), std::move(directory));
}

Task<Result<bool>> is_named_in_catalog(const OpenBucket& bucket, std::string key, InodeId inode) {
  const Place& own = bucket.record.place;
  key.pop_back();
  const std::string directory = own.directory.empty() ? key : own.directory + "/" + key;
  const std::vector<Bucket> all = co_await bucket.context.catalog.list_buckets();
  co_return std::ranges::any_of(all, [&](const Bucket& each) {
    // The key may lead through a symbolic link.
    return each.place.volume_id == own.volume_id &&
           (each.place.directory == directory || (each.directory && each.directory->inode == inode));
  });
}

Task<Result<bool>> is_disposable(const OpenBucket& bucket, const Location& at, std::size_t depth,
                                 Object directory) {
  const Inode& parent = at.directories[depth - 1];
  if (!has_original_owner(directory, parent, bucket.caller)) co_return false;
  if (co_await has_own_settings(bucket.files(), directory.inode, parent)) co_return false;
  if (co_await guards_versions(bucket, at, depth, directory.inode)) co_return false;
  // Another site may have a quota, a pin, a flag or a bucket on it.
  if (co_await bucket.context.volumes.is_paired(bucket.files())) co_return false;
  if (directory.record.creator) co_return true;  // claim_directory() would have cleared that
  co_return !co_await is_named_in_catalog(bucket, at.parent_path(depth), directory.inode.id);
}

// Returns true if the parent at `depth` is gone now.
Task<Result<bool>> prune_parent(const OpenBucket& bucket, const Location& at, std::size_t depth,
                                Prune which) {
  const InodeId above = at.directories[depth - 1].id;
  const std::string& name = at.parents[depth - 1];
  Catalog::Lock lock;  // against a PUT of the directory itself
  Object directory;
  for (const bool is_locked : {false, true}) {
    if (is_locked) lock = co_await bucket.lock(at.parent_path(depth));
    const std::optional<Inode> found = co_await bucket.lookup(above, name);
    if (!found || found->type != FileType::directory || found->size != 0) co_return false;
    directory = co_await load_object(bucket.files(), *found);
    if (directory.was_put() || (which == Prune::implied && !directory.record.is_implied)) co_return false;
  }
  const bool must_stay = which == Prune::expired && !directory.record.creator;
  if (!must_stay && co_await is_disposable(bucket, at, depth, directory)) {
    const std::optional<Inode> mirror = co_await mirror_in_use(bucket, at, depth);
    const auto now = static_cast<u64>(bucket.context.env.wall_now().ns / 1000);
    if (mirror) co_await update_mirror(bucket.files(), *mirror, directory.inode, now, true);
    const Result<void> removed = co_await bucket.files()
                                     .remove_directory(above, name, bucket.caller, directory.inode.changed)
                                     .result();
    if (removed) co_return true;
    if (mirror) co_await update_mirror(bucket.files(), *mirror, directory.inode, now);
    co_await ignoring(removed, Errc::access_denied, Errc::not_permitted);
  }
  const ObjectRecord hidden{.is_implied = true};
  if (!directory.record.is_implied) co_await replace_record(bucket.files(), directory, hidden);
  co_return false;
}

}  // namespace

Task<void> prune_parents(const OpenBucket& bucket, Location at, Prune which) {
  for (std::size_t depth = at.directories.size() - 1; depth > 0; --depth)
    if (!(co_await prune_parent(bucket, at, depth, which)).value_or(false)) break;
}

Task<Result<bool>> holds_keys(const OpenBucket& bucket, Inode directory) {
  if (directory.size + 2 > directory.nlink) co_return true;  // not all entries are directories
  const bool is_root = directory.id == bucket.tree.root();
  if (!is_root && (co_await load_object(bucket.files(), directory)).is_listed()) co_return true;
  if (directory.size == 0) co_return false;
  if (!co_await bucket.may(directory, meta::kMayRead | meta::kMayExecute)) co_return true;
  path::Directory listing = co_await path::Directory::open(bucket.files(), directory, Caller());
  for (;;) {
    const std::vector<client::DirectoryEntry> entries = co_await listing.next(false);
    if (entries.empty()) co_return false;
    for (const client::DirectoryEntry& entry : entries) {
      if (is_root && entry.name == meta::kS3StateDirectory) continue;
      if (entry.type != FileType::directory) co_return true;
      const std::optional<Inode> child = co_await bucket.lookup(directory.id, entry.name);
      if (child && co_await holds_keys(bucket, *child)) co_return true;
    }
  }
}

Task<Result<void>> remove_hidden_directories(const OpenBucket& bucket, Inode directory) {
  path::Directory listing = co_await path::Directory::open(bucket.files(), directory, Caller());
  for (;;) {
    const std::vector<client::DirectoryEntry> entries = co_await listing.next(false);
    if (entries.empty()) co_return Result<void>();
    for (const client::DirectoryEntry& entry : entries) {
      if (entry.name == meta::kS3StateDirectory) continue;
      const std::optional<Inode> child = co_await bucket.lookup(directory.id, entry.name);
      if (!child) continue;
      if (child->type != FileType::directory || (co_await load_object(bucket.files(), *child)).is_listed())
        co_return fail(Errc::not_empty);
      co_await remove_hidden_directories(bucket, *child);
      co_await bucket.files().remove_directory(directory.id, entry.name, Caller());
    }
  }
}

}  // namespace claudefs::access::s3
