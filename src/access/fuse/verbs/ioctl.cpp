#include <linux/fs.h>

#include <cerrno>

#include "access/fuse/smb_ioctl.h"
#include "access/fuse/verbs/verbs.h"
#include "client/retention.h"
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

Reply ioctl_volume_id(const Context& context) {
  Reply reply = Reply::of(fuse_ioctl_out{});
  reply.add(u64{context.fs.volume().id.value});
  return reply;
}

// The two interfaces of chattr: FS_IOC_GETFLAGS has only the flags, and FS_IOC_FSGETXATTR a struct that
// begins with them.
struct ChattrInterface {
  u32 immutable, append_only;
  std::size_t bytes;
};
constexpr ChattrInterface kChattrByFlags{FS_IMMUTABLE_FL, FS_APPEND_FL, sizeof(u32)};
constexpr ChattrInterface kChattrByStruct{FS_XFLAG_IMMUTABLE, FS_XFLAG_APPEND, sizeof(fsxattr)};

// A retained file shows as immutable.
Task<Result<Reply>> ioctl_get_flags(Context& context, Request request, ChattrInterface interface) {
  const client::Inode inode = co_await context.fs.get_attributes(request.node());
  const u32 flags = (meta::is_immutable(inode) ? interface.immutable : 0) |
                    ((inode.flags & meta::kAppendOnly) != 0 ? interface.append_only : 0);
  if (request.as<fuse_ioctl_in>().out_size < interface.bytes) co_return Reply::with_error(EINVAL);
  std::string bytes(interface.bytes, '\0');
  std::memcpy(bytes.data(), &flags, sizeof(flags));
  Reply reply = Reply::of(fuse_ioctl_out{});
  reply.pieces.push_back(Buffer::adopt(std::move(bytes)));
  co_return reply;
}

Task<Result<Reply>> ioctl_set_flags(Context& context, Request request, ChattrInterface interface) {
  if (request.data.size() < interface.bytes) co_return Reply::with_error(EINVAL);
  u32 flags = 0;
  std::memcpy(&flags, request.data.data(), sizeof(flags));
  const std::string_view other_fields = request.data.text().substr(0, interface.bytes).substr(sizeof(flags));
  if ((flags & ~(interface.immutable | interface.append_only)) != 0 ||
      other_fields.find_first_not_of('\0') != std::string_view::npos)
    co_return Reply::with_error(EOPNOTSUPP);
  const client::Inode inode = co_await context.fs.get_attributes(request.node());
  const bool immutable = (flags & interface.immutable) != 0,
             append_only = (flags & interface.append_only) != 0;
  if (meta::is_retained(inode) && !immutable) co_return meta::write_protected(inode);
  meta::RetentionChange change;
  if (immutable != meta::is_immutable(inode)) change.immutable = immutable;
  if (append_only != ((inode.flags & meta::kAppendOnly) != 0)) change.append_only = append_only;
  if (change.immutable || change.append_only)
    co_await client::set_retention(context.fs, inode.id, change, caller_of(context, request));
  co_return Reply::of(fuse_ioctl_out{});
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
  if (in.cmd == CLAUDEFS_IOC_VOLUME_ID && is_directory) co_return ioctl_volume_id(context);
  if (in.cmd == FS_IOC_GETFLAGS || in.cmd == FS_IOC_FSGETXATTR)
    co_return co_await ioctl_get_flags(context, std::move(request),
                                       in.cmd == FS_IOC_GETFLAGS ? kChattrByFlags : kChattrByStruct);
  if (in.cmd == FS_IOC_SETFLAGS || in.cmd == FS_IOC_FSSETXATTR)
    co_return co_await ioctl_set_flags(context, std::move(request),
                                       in.cmd == FS_IOC_SETFLAGS ? kChattrByFlags : kChattrByStruct);
  co_return Reply::with_error(ENOTTY);
}

}  // namespace claudefs::access::fuse::verbs
