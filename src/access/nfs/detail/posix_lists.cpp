#include "access/nfs/detail/posix_lists.h"

namespace claudefs::access::nfs::detail {
namespace {

Task<Result<meta::Acl>> read_list(const Target* target, u32 flag, std::string_view name) {
  if ((target->inode.flags & flag) == 0) co_return meta::Acl();
  const Result<Buffer> stored =
      co_await target->reads().get_xattr(target->inode.id, std::string(name)).result();
  if (!stored && stored.error().code == Errc::no_data) co_return meta::Acl();  // it was removed meanwhile
  if (!stored) co_return fail(stored.error());
  co_return meta::Acl::parse(stored->text());
}

}  // namespace

meta::Acl list_of_mode(u16 mode) {
  const auto three = [mode](int shift) { return static_cast<u16>(mode >> shift & 7); };
  return meta::Acl::of({{meta::Acl::kOwner, three(6)},
                        {meta::Acl::kOwnerGroup, three(3)},
                        {meta::Acl::kOther, three(0)}})
      .value();
}

Task<Result<PosixLists>> read_lists(Target target) {
  PosixLists out;
  out.access = co_await read_list(&target, meta::kHasAccessAcl, meta::kAccessAcl);
  if (out.access.empty()) out.access = list_of_mode(target.inode.mode);
  out.handed_on = co_await read_list(&target, meta::kHasDefaultAcl, meta::kDefaultAcl);
  co_return out;
}

Task<Result<void>> set_lists(Target target, PosixLists lists) {
  const InodeId inode = target.inode.id;
  co_await target.files().set_xattr(inode, std::string(meta::kAccessAcl),
                                    Buffer::adopt(lists.access.format()), meta::XattrMode::set,
                                    target.caller);
  if (!lists.handed_on.empty())
    co_await target.files().set_xattr(inode, std::string(meta::kDefaultAcl),
                                      Buffer::adopt(lists.handed_on.format()), meta::XattrMode::set,
                                      target.caller);
  else if ((target.inode.flags & meta::kHasDefaultAcl) != 0)
    co_await target.files().remove_xattr(inode, std::string(meta::kDefaultAcl), target.caller);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::detail
