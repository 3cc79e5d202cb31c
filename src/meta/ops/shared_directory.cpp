// What mounts of release 0.4.0 send: docs/architecture/shared-directories.md#older-releases.
#include "meta/shared_directory.h"

#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr u32 kRefusedForMs = 600'000;

Result<ShareDirectory::Reply> refuse_sharing(const ReadContext&, const ShareDirectory&) {
  return ShareDirectory::Reply{.retry_ms = kRefusedForMs};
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

void register_shared_directory(OperationTable& table) {
  table.query<ShareDirectory>(refuse_sharing, claims_nothing);
  table.command<CommitShownTime>(apply_shown_time, claims_change<&CommitShownTime::directory>);
}

}  // namespace claudefs::meta
