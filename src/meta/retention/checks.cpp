#include "meta/retention/checks.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/retention/rows.h"

namespace claudefs::meta {

std::unexpected<Error> write_protected(const Inode& inode) {
  if (is_retained(inode))
    return fail(Errc::not_permitted, "the file is retained; `claudefs retention show` tells for how long");
  return fail(Errc::not_permitted, is_immutable(inode)
                                       ? "it is immutable; root ends that with `chattr -i`"
                                       : "it is append-only; root ends that with `chattr -a`");
}

std::unexpected<Error> write_protected(const Snapshot& snapshot) {
  return fail(
      Errc::not_permitted,
      fmt::format("the snapshot '{}' is retained; `claudefs retention show --snapshot` tells for how long",
                  snapshot.name));
}

namespace retention {

Result<void> check_write(const Inode& file, const CommitWrite& write) {
  if (!is_protected(file)) return {};
  if (write.appended_from && CFS_MUTANT(retention_allows_append)) return {};
  const auto overwrites = [&file](const Extent& extent) { return extent.offset < file.size; };
  if (is_immutable(file) || !write.punch.empty() || std::ranges::any_of(write.extents, overwrites))
    return write_protected(file);
  return {};
}

Result<void> check_attributes(const Inode& inode, const SetAttributes& change) {
  if (!is_protected(inode)) return {};
  // As in Linux, an append-only file may be touched, and loses its set-id bits with a write.
  const bool is_like_append = change.accessed || change.modified || change.clear_set_id;
  const bool is_more = change.mode || change.uid || change.gid || change.size ||
                       (change.accessed && !change.accessed_now) || (change.modified && !change.modified_now);
  if (is_more || (is_like_append && is_immutable(inode))) return write_protected(inode);
  return {};
}

Result<void> check_names(const Inode& inode, i64 delta) {
  const bool is_movable = (inode.flags & (kChattrFlags | kMovable)) == kMovable;
  if (is_movable && inode.nlink + delta > 0) return {};
  return check_unprotected(inode);
}

Result<void> check_entries(const Inode& directory, bool only_adds) {
  if (only_adds && !is_immutable(directory)) return {};
  return check_unprotected(directory);
}

Result<void> check_snapshot_deletable(const ReadContext& state, const Snapshot& snapshot) {
  if (load_retention(state, subject_of(snapshot.ref)) == Retention{}) return {};
  return write_protected(snapshot);
}

Result<void> check_volume_deletable(const ReadContext& state, const Volume& volume) {
  if (!load_volume_row(state, volume.id).policy.enabled) return {};
  return fail(Errc::not_permitted,
              fmt::format("the volume '{0}' has retention on; first run `claudefs volume set {0} "
                          "retention=off`, which works once nothing in it is retained",
                          volume.name));
}

}  // namespace retention
}  // namespace claudefs::meta
