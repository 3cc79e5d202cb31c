#include "client/detail/request_kinds.h"

#include "meta/acl.h"
#include "meta/lease_operations.h"

namespace claudefs::client {

bool is_query(u16 kind) {
  return kind == meta::Lookup::kKind || kind == meta::GetAttributes::kKind ||
         kind == meta::AcquireLease::kKind || kind == meta::GetExtents::kKind ||
         kind == meta::GetXattr::kKind || kind == meta::ListXattrs::kKind || kind == meta::TestLock::kKind ||
         kind == meta::ReadDirectory::kKind;
}

bool is_of_locks(u16 kind) { return kind == meta::SetLock::kKind || kind == meta::TestLock::kKind; }

bool is_of_xattrs(u16 kind) {
  return kind == meta::GetXattr::kKind || kind == meta::ListXattrs::kKind || kind == meta::SetXattr::kKind ||
         kind == meta::RemoveXattr::kKind;
}

bool changes_names(u16 kind) {
  return kind == meta::Create::kKind || kind == meta::MakeDirectory::kKind ||
         kind == meta::RemoveDirectory::kKind || kind == meta::Unlink::kKind || kind == meta::Rename::kKind ||
         kind == meta::Link::kKind;
}

bool is_unlock(u16 kind, const Buffer& body) {
  if (kind != meta::SetLock::kKind) return false;
  const Result<meta::SetLock> op = wire::decode<meta::SetLock>(body);
  return op && op->unlock;
}

bool sets_only_attributes(u16 kind, const Buffer& body) {
  if (kind == meta::SetAttributes::kKind) {
    const Result<meta::SetAttributes> op = wire::decode<meta::SetAttributes>(body);
    return op && !op->size;
  }
  if (kind != meta::CommitWrite::kKind) return false;
  const Result<meta::TimedWrite> op = wire::decode<meta::TimedWrite>(body);
  return op && op->keep_data_version && op->extents.empty() && op->punch.empty() && !op->then.empty();
}

bool empties_file(u16 kind, const Buffer& body) {
  if (kind != meta::SetAttributes::kKind) return false;
  const Result<meta::SetAttributes> op = wire::decode<meta::SetAttributes>(body);
  return op && op->size == u64{0};
}

bool removes_list(u16 kind, const Buffer& body) {
  if (kind != meta::RemoveXattr::kKind) return false;
  const Result<meta::RemoveXattr> op = wire::decode<meta::RemoveXattr>(body);
  return op && (op->name == meta::kAccessAcl || op->name == meta::kDefaultAcl);
}

bool leaves_whiteout(u16 kind, const Buffer& body) {
  if (kind != meta::Rename::kKind) return false;
  const Result<meta::Rename> op = wire::decode<meta::Rename>(body);
  return op && op->whiteout;
}

InodeId removed_by(u16 kind, const Buffer& body, const Buffer& reply) {
  if (kind == meta::Rename::kKind) {
    const Result<meta::Rename> rename = wire::decode<meta::Rename>(body);
    const Result<meta::RenameReply> done = wire::decode<meta::RenameReply>(reply);
    const bool gone =
        rename && done && done->replaced_nlink == 0 && rename->replaced_held_open_by == SessionId{};
    return gone ? done->replaced : InodeId{};
  }
  if (kind != meta::Unlink::kKind && kind != meta::RemoveDirectory::kKind) return {};
  const Result<meta::UnlinkReply> done = wire::decode<meta::UnlinkReply>(reply);
  if (!done || done->nlink != 0) return {};
  const Result<meta::Unlink> unlink =
      kind == meta::Unlink::kKind ? wire::decode<meta::Unlink>(body) : Result<meta::Unlink>(meta::Unlink());
  return unlink && unlink->held_open_by == SessionId{} ? done->inode : InodeId{};
}

}  // namespace claudefs::client
