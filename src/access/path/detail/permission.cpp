#include "access/path/permission.h"

#include "meta/acl.h"
#include "meta/squash.h"

namespace claudefs::access::path {

Caller effective_caller(client::Reads files, Caller caller) {
  if (files.squashes_root()) meta::squash(caller);
  return caller;
}

Task<Result<void>> check_access(client::Reads files, Inode inode, Caller caller, meta::Access want) {
  caller = effective_caller(files, std::move(caller));
  std::optional<std::string> acl;
  if ((inode.flags & meta::kHasAccessAcl) != 0 && caller.uid != 0) {
    const Result<Buffer> stored = co_await files.get_xattr(inode.id, std::string(meta::kAccessAcl)).result();
    // With an ACL the group bits are its mask, so the mode alone could allow too much.
    if (!stored && stored.error().code != Errc::no_data) co_return fail(stored.error());
    if (stored)
      acl = std::string(stored->text());
    else
      inode = co_await files.get_attributes(inode.id);
  }
  if (meta::allows(inode, acl, caller, want)) co_return Result<void>();
  co_return fail(Errc::access_denied, fmt::format("permission denied for user {}", caller.uid));
}

Task<Result<void>> clear_set_id(client::FileSystem& files, InodeId inode, Caller caller) {
  client::AttributeChange change;
  change.caller = effective_caller(files, std::move(caller));
  if (change.caller.uid == 0 || !co_await files.may_have_set_id(inode)) co_return Result<void>();
  change.clear_set_id = true;
  co_await files.set_attributes(inode, std::move(change));
  co_return Result<void>();
}

bool may_follow(const Inode& directory, const Inode& link, const Caller& caller) {
  constexpr u16 kStickyAndWorldWritable = 01002;
  return (directory.mode & kStickyAndWorldWritable) != kStickyAndWorldWritable || link.uid == caller.uid ||
         link.uid == directory.uid;
}

Task<Result<void>> check_link_source(client::FileSystem& files, Inode source, Caller caller) {
  caller = effective_caller(files, std::move(caller));
  if (caller.uid == 0 || caller.uid == source.uid) co_return Result<void>();
  constexpr u16 kRunsAsGroup = meta::kSetGroup | meta::kGroupExecute;
  const bool is_privileged =
      (source.mode & meta::kSetUser) != 0 || (source.mode & kRunsAsGroup) == kRunsAsGroup;
  if (source.type == FileType::regular && !is_privileged) {
    const Result<void> allowed =
        co_await check_access(files, source, caller, meta::kMayRead | meta::kMayWrite).result();
    if (allowed || allowed.error().code != Errc::access_denied) co_return allowed;
  }
  co_return fail(Errc::not_permitted, "a hard link to another user's file needs read and write permission");
}

}  // namespace claudefs::access::path
