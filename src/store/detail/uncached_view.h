// The view of a store that add_uncached() returns: store/kv_uncached.h.
#pragma once

#include "store/kv_caches.h"

namespace claudefs::store::detail {

// Whether the last flush of any partition found the store's disk full.
using DiskFull = std::shared_ptr<std::atomic<bool>>;

// Writes through to `below`, except while the disk is full. Then it keeps the rows in memory, as a row cache
// does, and adds their size to `reserved`. Its partitions are for reading. They lack those rows, so until the
// rows are written back their reads fail with kColdRead, and they have no snapshot.
std::unique_ptr<Kv> make_uncached_view(std::unique_ptr<Kv> below, DiskFull disk_full,
                                       std::shared_ptr<std::atomic<u64>> reserved);

}  // namespace claudefs::store::detail
