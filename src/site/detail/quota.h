// What the receiving site's quotas allow.
#pragma once

#include "site/detail/replica.h"

namespace claudefs::site {

// Files with the same payer count towards the same quotas.
struct Payer {
  u32 uid = 0, gid = 0;
  InodeId directory{};
  auto operator<=>(const Payer&) const = default;
};

// True if a quota refuses a new file of this size, and none would if `old` were deleted first.
Task<Result<bool>> fits_only_in_place_of(Replica* replica, meta::Inode old, Payer payer, u64 size);

}  // namespace claudefs::site
