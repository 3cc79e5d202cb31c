// When a directory was last renamed, which is when everything below it got its path. Its ctime cannot tell,
// because that also follows its entries. A directory has no extents, so Inode::extent_generation holds this.
#pragma once

#include "meta/levels.h"
#include "meta/types.h"

namespace claudefs::meta {

// Seconds since 1970. 0: never, or only before kRenamedAtLevel.
inline i64 renamed_at(const Inode& directory) { return static_cast<i64>(directory.extent_generation); }
inline void set_renamed_at(Inode& directory, Time at) {
  directory.extent_generation = static_cast<u64>(at.seconds);
}

}  // namespace claudefs::meta
