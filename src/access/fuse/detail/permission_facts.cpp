#include "access/fuse/detail/permission_facts.h"

#include <sys/stat.h>

#include "access/fuse/detail/newer.h"
#include "meta/acl.h"
#include "meta/retention.h"

namespace claudefs::access::fuse::detail {
namespace {

PermissionFacts setattr_facts(const fuse_setattr_in& in) {
  const auto has = [&](u32 bits) { return (in.valid & bits) != 0; };
  PermissionFacts facts{.is_checked = true};
  facts.needs_owner = has(FATTR_MODE | FATTR_UID | FATTR_GID) ||
                      (has(FATTR_ATIME) && !has(FATTR_ATIME_NOW)) ||
                      (has(FATTR_MTIME) && !has(FATTR_MTIME_NOW));
  facts.sets_set_id = has(FATTR_MODE) && (in.mode & (S_ISUID | S_ISGID)) != 0;
  facts.may_clear_set_gid = has(FATTR_KILL_SUIDGID | FATTR_UID | FATTR_GID);
  if (has(FATTR_UID)) facts.new_uid = in.uid;
  if (has(FATTR_GID)) facts.new_gid = in.gid;
  return facts;
}

}  // namespace

PermissionFacts permission_facts(const Request& request) {
  switch (request.opcode()) {
    case FUSE_LOOKUP:
    case FUSE_OPENDIR:
    case FUSE_LINK:
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
      return {.is_checked = true};
    case FUSE_OPEN:
      return {.is_checked = true,
              .may_clear_set_gid = (request.as<fuse_open_in>().open_flags & FUSE_OPEN_KILL_SUIDGID) != 0};
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case kTmpfile:
      return {.is_checked = true, .creates = true};
    case FUSE_UNLINK:
    case FUSE_RMDIR:
      return {.is_checked = true, .removes_names = true};
    case FUSE_RENAME:
    case FUSE_RENAME2:  // its struct begins alike
      return {
          .is_checked = true, .removes_names = true, .target_directory = request.as<fuse_rename_in>().newdir};
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
      // Linux checks nothing for this name, so a denial must not be retried with more rights.
      if (request.names[0] == meta::kRetentionXattr) return {};
      return {.is_checked = true,
              .needs_owner = meta::is_acl_name(request.names[0]),
              .needs_capability =
                  request.names[0].starts_with("security.") || request.names[0].starts_with("trusted."),
              .may_clear_set_gid = request.names[0] == meta::kAccessAcl};
    case FUSE_SETATTR:
      return setattr_facts(request.as<fuse_setattr_in>());
    default:
      return {};
  }
}

}  // namespace claudefs::access::fuse::detail
