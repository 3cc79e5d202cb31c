// The conflict checks of a replay.
#include "meta/ops/preconditions.h"

#include "base/mutant.h"
#include "meta/detail/extents.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/parts.h"
#include "meta/detail/suspension.h"
#include "meta/operation_table.h"
#include "meta/replay.h"

namespace claudefs::meta {
namespace {

Result<Nothing> apply_require_name(ApplyContext& context, const RequireName& op) {
  TRY_ASSIGN(const std::optional<DentrySlot> slot, find_settled(context, op.parent, op.name));
  if ((slot ? slot->dentry.inode : InodeId{}) == op.inode) return Nothing{};
  if (!slot) return fail(Errc::not_found, "another client removed the name");
  return fail(Errc::stale, "another client put another file there");
}

bool are_unwritten(const ReadContext& context, const Inode& file, const UnwrittenRanges& ranges) {
  bool holds = file.extent_generation == ranges.extent_generation && file.size >= ranges.min_size;
  for (const CommitWrite::Range& hole : ranges.holes) {
    if (!holds || hole.offset >= file.size) continue;
    scan_extents(context, file, hole.offset, file.size, [&](const Extent& next, std::size_t) {
      holds = next.offset >= hole.offset + hole.length;
      return false;
    });
  }
  return holds;
}

Result<Nothing> apply_require_file(ApplyContext& context, const RequireFile& op) {
  TRY(check_free(context, inode_lock(op.inode), false));
  const Result<Inode> file = load_inode(context, op.inode);
  if (!file || (op.linked && file->nlink == 0)) return fail(Errc::stale, "another client removed the file");
  if (op.data_version && *op.data_version != file->data_version &&
      !(op.or_unwritten && are_unwritten(context, *file, *op.or_unwritten)))
    return fail(Errc::stale, "another client wrote to the file");
  if (op.unlocked_since != SessionId{} && was_locked_by_others(context, op.unlocked_since, op.inode))
    return fail(Errc::stale, "another client locked the file");
  return Nothing{};
}

}  // namespace

bool checks_preconditions(const ReadContext& context) {
  return level_of(context) >= 3 && !CFS_MUTANT(meta_ignores_preconditions);
}

Checked ExpectUnchanged::check(const ReadContext& context) const {
  TRY_ASSIGN(const Inode now, load_inode(context, inode));
  if (since < now.changed) return unmet_precondition();
  return std::nullopt;
}

Checked ExpectDataVersion::check(const ReadContext& context) const {
  TRY_ASSIGN(const Inode now, load_inode(context, inode));
  if (now.data_version != data_version && !CFS_MUTANT(meta_ignores_data_version)) return unmet_precondition();
  return std::nullopt;
}

// Both claim a change, so that other clients write back before the check.
void register_preconditions(OperationTable& table) {
  table.command<RequireName>(apply_require_name, claims_new_entry<&RequireName::parent, &RequireName::name>);
  table.command<RequireFile>(apply_require_file, claims_change<&RequireFile::inode>);
}

}  // namespace claudefs::meta
