// The view of a store that add_uncached() returns: store/kv_uncached.h.
#pragma once

#include "store/kv_caches.h"

namespace claudefs::store::detail {

// Whether the last flush of any partition found the store's disk full.
using DiskFull = std::shared_ptr<std::atomic<bool>>;

// Writes through to `below`, except while the disk is full. Then it keeps the rows in memory, as a row cache
// does, and adds their size to `reserved`. Its partitions share those rows. Until the rows are written
// back, none has a snapshot, and an iterator shows the store as it was at its last seek.
std::unique_ptr<Kv> make_uncached_view(std::unique_ptr<Kv> below, DiskFull disk_full,
                                       std::shared_ptr<std::atomic<u64>> reserved);

}  // namespace claudefs::store::detail
