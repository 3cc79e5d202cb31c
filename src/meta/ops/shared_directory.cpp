#include "meta/ops/shared_directory.h"

#include "base/mutant.h"
#include "meta/detail/fragments.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/names.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr u32 kShareableFlags = kHasAccessAcl | kHasDefaultAcl | kIsPinned | kIsSplit | kIsFragment;
constexpr u32 kUnshareableForMs = 2000;

Result<void> read_shared_entry(const ReadContext& context, const ShareDirectory& op,
                               ShareDirectory::Reply& reply) {
  TRY(check_access(context, reply.directory, op.caller, kMayExecute));
  TRY_ASSIGN(std::optional<DentrySlot> slot, find_settled(context, op.directory, op.name));
  if (!slot) {
    if (find_place(context, op.directory, op.name, cookie_of(op.name)).free) return {};
    return fail(Errc::no_space, "256 names of one hash are in this directory");
  }
  reply.entry = std::move(slot->dentry);
  if (reply.entry.type == FileType::directory || !is_local(context, reply.entry.inode)) return {};
  TRY(check_free(context, inode_lock(reply.entry.inode), true));
  TRY_ASSIGN(reply.inode, load_inode(context, reply.entry.inode));
  return {};
}

Result<Nothing> apply_shown_time(ApplyContext& context, const CommitShownTime& op) {
  TRY(check_free(context, inode_lock(op.directory), false));
  TRY_ASSIGN(const Inode before, load_directory(context, op.directory));
  if (before.changed >= op.at) return Nothing{};
  Inode after = before;
  after.modified = after.changed = op.at;
  store_inode(context, before, after);
  return Nothing{};
}

}  // namespace

Result<ShareDirectory::Reply> read_shared_directory(const ReadContext& context, const ShareDirectory& op) {
  TRY(check_free(context, inode_lock(op.directory), false));
  TRY_ASSIGN(const Inode directory, load_directory(context, op.directory));
  ShareDirectory::Reply reply;
  // The holders' times would replace an mtime that was set since the last change of an entry.
  if (directory.modified != directory.changed && !CFS_MUTANT(sharing_replaces_set_time)) return reply;
  Newborn rows = with_lists(context, directory);
  if ((directory.flags & ~kShareableFlags) != 0 || rows.access_acl.size() > kShortListBytes ||
      rows.default_acl.size() > kShortListBytes)
    return ShareDirectory::Reply{.retry_ms = kUnshareableForMs};
  reply.directory = directory;
  reply.lists = {std::move(rows.access_acl), std::move(rows.default_acl)};
  if (!op.name.empty()) TRY(read_shared_entry(context, op, reply));
  return reply;
}

// LeaseKeeper serves both, and recalls what they need.
void register_shared_directory(OperationTable& table) {
  table.query<ShareDirectory>(read_shared_directory, [](ClaimCollector& out, const ShareDirectory& op) {
    if (op.if_present)
      out.change_name(op.directory, op.name);  // so that a clone's stub is filled first
    else
      out.name(op.directory);
  });
  table.command<CommitShownTime>(apply_shown_time, claims_change<&CommitShownTime::directory>);
}

}  // namespace claudefs::meta
