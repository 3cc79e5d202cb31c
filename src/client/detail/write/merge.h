// The three-way merge of pages that a cache has changed in place. All buffers have one size.
#pragma once

#include <vector>

#include "client/detail/write/dirty_set.h"

namespace claudefs::client {

// The runs of `changed` that differ from `base`, which begin at `offset`. Stops after `max_runs`.
std::vector<DirtySet::Piece> changed_runs(u64 offset, const Buffer& base, const Buffer& changed,
                                          std::size_t max_runs = SIZE_MAX);
// Sets the bytes of `current` in which `changed` differs from `base`.
void merge_changes(ByteSpan base, ByteSpan changed, MutableByteSpan current);

}  // namespace claudefs::client
