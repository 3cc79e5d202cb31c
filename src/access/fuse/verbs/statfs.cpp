#include "access/fuse/verbs/verbs.h"

namespace claudefs::access::fuse::verbs {

Task<Result<Reply>> statfs(Context& context, Request request) {
  constexpr u64 kBlock = 4096;
  // Linux does not announce an unmount. umount(8) runs our helper, unless it can take the type from
  // statfs(2), which says only "fuse". Then this is the last request before the unmount, and the only one to
  // delay it.
  const std::optional<ThreadIdentity> thread = context.callers.identity_of(request.header.pid);
  if (thread && thread->program == "umount" && context.options.before_unmount)
    co_await context.options.before_unmount();
  const client::FileSystemUsage usage = co_await context.fs.usage(request.node());
  fuse_statfs_out out{};
  out.st.blocks = usage.total_bytes / kBlock;
  out.st.bfree = usage.free_bytes / kBlock;
  out.st.bavail = out.st.bfree;
  out.st.files = usage.inodes_used + usage.inodes_free;
  out.st.ffree = usage.inodes_free;
  out.st.bsize = kBlock;
  out.st.frsize = kBlock;
  out.st.namelen = meta::kNameMax;
  co_return Reply::of(out);
}

}  // namespace claudefs::access::fuse::verbs
