#include "access/nfs/detail/changes.h"

#include "meta/acl.h"

namespace claudefs::access::nfs::detail {

Task<Result<client::Inode>> change_attributes(Context& context, Target target,
                                              client::AttributeChange change) {
  std::optional<OpenFiles::Use> open;
  change.caller = target.caller;
  if (change.size) {
    co_await context.check_content(target, meta::kMayWrite);
    open.emplace(co_await context.open.get(target.files(), target.inode.id, true));
    change.handle = open->handle();
    change.clear_set_id = target.caller.uid != 0;
  }
  co_return co_await target.files().set_attributes(target.inode.id, std::move(change)).result();
}

Task<Result<client::Inode>> complete(Context& context, Target directory, client::Inode made,
                                     client::AttributeChange change) {
  change.mode.reset();
  if (change.uid == made.uid) change.uid.reset();
  if (change.gid == made.gid) change.gid.reset();
  if (made.type != client::FileType::regular || change.size == made.size) change.size.reset();
  const bool more = change.uid || change.gid || change.size || change.accessed || change.modified ||
                    change.accessed_now || change.modified_now;
  if (!more) co_return made;
  directory.inode = std::move(made);
  co_return co_await change_attributes(context, std::move(directory), std::move(change)).result();
}

static Task<Result<void>> drop_capability(Target target) {
  const Result<void> done = co_await target.files()
                                .remove_xattr(target.inode.id, std::string(meta::kCapability), target.caller)
                                .result();
  // Another write may have been first.
  co_return done || done.error().code == Errc::no_data ? Result<void>() : done;
}

Task<Result<void>> drop_privileges(Target target) {
  const bool has_capability = (target.inode.flags & meta::kHasCapability) != 0;
  if (target.caller.uid == 0) {
    if (has_capability) co_await drop_capability(target);
    co_return Result<void>();
  }
  if ((target.inode.mode & 06000) == 0 && !has_capability) co_return Result<void>();
  client::AttributeChange change;
  change.clear_set_id = true;  // takes the capability along
  change.caller = target.caller;
  co_await target.files().set_attributes(target.inode.id, std::move(change));
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::detail
