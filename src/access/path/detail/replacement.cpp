#include "access/path/replacement.h"

#include "meta/acl.h"

namespace claudefs::access::path {
namespace {

// Linux's format: a header, then entries of a tag, rights and an ID, in little-endian.
Buffer acl_for_another_group(const Buffer& acl) {
  constexpr std::size_t kHeader = 4, kEntry = 8, kRights = 2;
  constexpr char kOwningGroup = 0x04, kOthers = 0x20;  // named groups and the mask lie between
  std::string bytes(acl.text());
  unsigned common = 7;
  for (std::size_t at = kHeader; at + kEntry <= bytes.size(); at += kEntry)
    if (bytes[at] >= kOwningGroup) common &= static_cast<unsigned char>(bytes[at + kRights]);
  for (std::size_t at = kHeader; at + kEntry <= bytes.size(); at += kEntry)
    if (bytes[at] == kOwningGroup || bytes[at] == kOthers) bytes[at + kRights] = static_cast<char>(common);
  return Buffer::adopt(std::move(bytes));
}

}  // namespace

Task<Result<void>> inherit_permissions(client::FileSystem& files, Inode old, File file, Caller caller) {
  Inode now = co_await file.stat();
  client::AttributeChange owner;
  if (now.uid != old.uid && effective_caller(files, caller).uid == 0) owner.uid = old.uid;
  if (now.gid != old.gid) owner.gid = old.gid;
  if (owner.uid || owner.gid) {
    const Result<Inode> changed = co_await file.set_attributes(owner).result();
    if (changed)
      now = *changed;
    else if (changed.error().code != Errc::not_permitted && changed.error().code != Errc::access_denied)
      co_return fail(changed.error());
  }
  const std::string name(meta::kAccessAcl);
  if ((old.flags & meta::kHasAccessAcl) != 0) {  // it sets the mode too
    Buffer acl = co_await files.get_xattr(old.id, name);
    if (now.gid != old.gid) acl = acl_for_another_group(acl);
    co_return co_await files.set_xattr(now.id, name, acl, meta::XattrMode::set, caller).result();
  }
  if ((now.flags & meta::kHasAccessAcl) != 0) co_await files.remove_xattr(now.id, name, caller);
  const int common = old.mode & (old.mode >> 3) & 7;
  client::AttributeChange change;
  change.mode = static_cast<u16>(now.gid == old.gid ? old.mode & 0777 : (old.mode & 0700) | (common * 011));
  co_await file.set_attributes(change);
  co_return Result<void>();
}

}  // namespace claudefs::access::path
