#include <sys/xattr.h>

#include "access/fuse/verbs/verbs.h"
#include "client/site_identity.h"
#include "meta/acl.h"
#include "meta/retention.h"

namespace claudefs::access::fuse::verbs {
namespace {

constexpr u64 kValueMax = 64 << 10;  // XATTR_SIZE_MAX of Linux

bool is_supported(std::string_view name) {
  return !name.starts_with("system.") || meta::is_acl_name(name) || name == meta::kRetentionXattr;
}

// The kernel asks for these lists at every permission check. The flags that it was told with the inode may
// show that there is none.
bool surely_has_none(const Context& context, InodeId inode, std::string_view name) {
  if (!meta::is_acl_name(name)) return false;
  std::optional<u32> flags = context.fs.flags_under_lease(inode);
  const KernelInode* const known = context.kernel.find(inode);
  if (!flags && known != nullptr && context.env.now() < known->flags_until) flags = known->flags;
  return flags && (*flags & (name == meta::kAccessAcl ? meta::kHasAccessAcl : meta::kHasDefaultAcl)) == 0;
}

// Size 0 asks how long the value is.
Result<Reply> sized(u32 room, Buffer value) {
  if (room == 0) {
    fuse_getxattr_out out{};
    out.size = static_cast<u32>(value.size());
    return Reply::of(out);
  }
  if (value.size() > room) return fail(Errc::out_of_range, "the value is longer than the buffer");
  Reply reply;
  reply.pieces.push_back(std::move(value));
  return reply;
}

}  // namespace

Task<Result<Reply>> setxattr(Context& context, Request request) {
  const auto in = request.as<fuse_setxattr_in>();
  if (!is_supported(request.names[0])) co_return fail(Errc::unsupported, request.names[0]);
  if (in.size > kValueMax) co_return fail(Errc::too_big, "xattr value");
  if (request.data.size() < in.size)
    co_return fail(Errc::invalid_argument, "setxattr: less data than announced");
  meta::XattrMode mode = meta::XattrMode::set;
  if ((in.flags & XATTR_CREATE) != 0) mode = meta::XattrMode::create;
  if ((in.flags & XATTR_REPLACE) != 0) mode = meta::XattrMode::replace;
  Buffer value = Buffer::copy_of(request.data.span().first(in.size));
  client::Caller caller = caller_of(context, request);
  co_await context.fs.set_xattr(request.node(), std::move(request.names[0]), std::move(value), mode,
                                std::move(caller), {}, request.call());
  if (KernelInode* const known = context.kernel.find(request.node())) known->flags_until = {};
  co_return Reply{};
}

Task<Result<Reply>> getxattr(Context& context, Request request) {
  if (request.names[0] == client::kSiteXattr && context.options.describe_site) {
    Buffer site = co_await context.options.describe_site();
    co_return sized(request.as<fuse_getxattr_in>().size, std::move(site));
  }
  if (!is_supported(request.names[0])) co_return fail(Errc::unsupported, request.names[0]);
  if (surely_has_none(context, request.node(), request.names[0])) co_return fail(Errc::no_data);
  client::Caller caller = caller_of(context, request);
  Buffer value =
      co_await context.fs.get_xattr(request.node(), std::move(request.names[0]), std::move(caller));
  co_return sized(request.as<fuse_getxattr_in>().size, std::move(value));
}

Task<Result<Reply>> listxattr(Context& context, Request request) {
  const std::vector<std::string> names =
      co_await context.fs.list_xattrs(request.node(), caller_of(context, request));
  std::string all;
  request.substitute.reset();  // the kernel does not filter the list, so the real caller counts
  for (const std::string& name : names) {
    if (name.starts_with("trusted.") && caller_of(context, request).uid != 0) continue;
    all += name;
    all += '\0';
  }
  co_return sized(request.as<fuse_getxattr_in>().size, Buffer::adopt(std::move(all)));
}

Task<Result<Reply>> removexattr(Context& context, Request request) {
  if (!is_supported(request.names[0])) co_return fail(Errc::unsupported, request.names[0]);
  client::Caller caller = caller_of(context, request);
  co_await context.fs.remove_xattr(request.node(), std::move(request.names[0]), std::move(caller),
                                   request.call());
  if (KernelInode* const known = context.kernel.find(request.node())) known->flags_until = {};
  co_return Reply{};
}

}  // namespace claudefs::access::fuse::verbs
