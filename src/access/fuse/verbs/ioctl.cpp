#include <cerrno>

#include "access/fuse/smb_ioctl.h"
#include "access/fuse/verbs/verbs.h"
#include "meta/nfs_locks.h"

namespace claudefs::access::fuse::verbs {
namespace {

static_assert(CLAUDEFS_SHARE_READ == meta::kShareRead && CLAUDEFS_SHARE_WRITE == meta::kShareWrite);

Task<Result<Reply>> ioctl_share_mode(Context& context, Request request) {
  claudefs_share_mode mode{};
  if (request.data.size() != sizeof(mode)) co_return Reply::with_error(EINVAL);
  std::memcpy(&mode, request.data.data(), sizeof(mode));
  if ((mode.access | mode.deny) > (CLAUDEFS_SHARE_READ | CLAUDEFS_SHARE_WRITE))
    co_return Reply::with_error(EINVAL);
  if (mode.deny != 0 && caller_of(context, request).uid != 0) co_return Reply::with_error(EPERM);
  const client::HandleId handle{request.as<fuse_ioctl_in>().fh};
  if (!co_await context.fs.set_share_mode(handle, mode.access, mode.deny))
    co_return Reply::with_error(EAGAIN);
  co_return Reply::of(fuse_ioctl_out{});
}

Task<Result<Reply>> ioctl_check_writes_denied(Context& context, Request request) {
  const client::Inode inode = co_await context.fs.get_attributes(request.node());
  if (!meta::may_deny(inode, meta::kShareWrite)) co_return Reply::with_error(ENOLCK);
  co_return Reply::of(fuse_ioctl_out{});
}

Task<Result<Reply>> ioctl_find_name(Context& context, Request request) {
  const std::string_view given = request.data.text();
  if (!given.contains('\0')) co_return Reply::with_error(ENAMETOOLONG);
  const std::string found = co_await context.fs.find_name_ignoring_case(
      request.node(), std::string(given.data()), caller_of(context, request));
  claudefs_name name{};
  found.copy(name.text, sizeof(name.text) - 1);
  Reply reply = Reply::of(fuse_ioctl_out{});
  reply.add(name);
  co_return reply;
}

}  // namespace

Task<Result<Reply>> ioctl(Context& context, Request request) {
  const auto in = request.as<fuse_ioctl_in>();
  const bool is_directory = (in.flags & FUSE_IOCTL_DIR) != 0;
  if (in.cmd == CLAUDEFS_IOC_SHARE_MODE && !is_directory)
    co_return co_await ioctl_share_mode(context, std::move(request));
  if (in.cmd == CLAUDEFS_IOC_CHECK_WRITES_DENIED && !is_directory)
    co_return co_await ioctl_check_writes_denied(context, std::move(request));
  if (in.cmd == CLAUDEFS_IOC_FIND_NAME && is_directory)
    co_return co_await ioctl_find_name(context, std::move(request));
  co_return Reply::with_error(ENOTTY);
}

}  // namespace claudefs::access::fuse::verbs
