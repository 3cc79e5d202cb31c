// The limit on an inode's extended attributes, which no quota counts: docs/decisions/0135-xattr-limit.md.
#pragma once

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

// Of names and values. It applies once to `user.*`, and once to the classes that only root may set. Access
// control lists do not count.
inline constexpr std::size_t kXattrBytesMax = 256 << 10;

// SetXattr without that limit, for what an inode had before or has at another site. Not for enrolled clients.
struct RestoreXattr : SetXattr {
  static constexpr u16 kKind = 0x0053;
};

}  // namespace claudefs::meta
