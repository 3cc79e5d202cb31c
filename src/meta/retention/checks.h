// What may still be done with a protected inode. Every command that changes an inode asks one of these.
// Errors: not_permitted.
#pragma once

#include "meta/context.h"
#include "meta/retention.h"

namespace claudefs::meta::retention {

inline Result<void> check_unprotected(const Inode& inode) {
  if (is_protected(inode)) return write_protected(inode);
  return {};
}
Result<void> check_write(const Inode& file, const CommitWrite& write);
Result<void> check_attributes(const Inode& inode, const SetAttributes& change);
// The inode gains a name (1), loses one (-1) or is renamed (0).
Result<void> check_names(const Inode& inode, i64 delta);
// The directory gains an entry, or loses or replaces one.
Result<void> check_entries(const Inode& directory, bool only_adds);

Result<void> check_snapshot_deletable(const ReadContext& state, const Snapshot& snapshot);
Result<void> check_volume_deletable(const ReadContext& state, const Volume& volume);

}  // namespace claudefs::meta::retention
