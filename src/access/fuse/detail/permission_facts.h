// What the permission check of a request depends on. Pure functions.
#pragma once

#include "access/fuse/detail/request.h"

namespace claudefs::access::fuse::detail {

struct PermissionFacts {
  bool is_checked = false;     // by the servers; if not, the rest is unset
  bool creates = false;        // the caller becomes the owner of a new inode
  bool removes_names = false;  // the sticky bit applies to all names of the request
  bool needs_owner = false;    // only the inode's owner may do it
  bool needs_capability = false;
  bool sets_set_id = false;
  bool may_clear_set_gid = false;  // depending on the caller's groups
  std::optional<u32> new_uid;
  std::optional<u32> new_gid;
  std::optional<u64> target_directory;  // node id, of a rename
};

PermissionFacts permission_facts(const Request& request);

}  // namespace claudefs::access::fuse::detail
