// The directory on this machine's disk where a mount keeps content that was read (data/disk_cache.h).
#pragma once

#include <string>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::app {

inline constexpr u64 kDiskCacheLeast = 256_MiB;
inline constexpr u64 kDiskCacheUsual = 100_GiB;

struct CacheDirectory {
  std::string path;
  u64 bytes = 0;        // what the cache may take; 0: nothing
  std::string warning;  // empty, or why the cache is smaller than asked for, or not there (yet)
  std::string file() const { return path + "/claudefs-cache"; }
};

// Makes the directory if it is missing, but not its parents: they may be a disk that is not mounted. `bytes`
// is what the user asked for; 0: nothing, so the cache takes kDiskCacheUsual. A part of the disk stays free.
// A mount goes on without a cache that cannot be, so there are no errors, only warnings.
CacheDirectory prepare_cache_directory(const std::string& path, u64 bytes);

// One process at a time uses the directory. Returns false if another one has it. Errors: those of the system.
Result<bool> lock_cache_for_life(const CacheDirectory& directory);

}  // namespace claudefs::app
