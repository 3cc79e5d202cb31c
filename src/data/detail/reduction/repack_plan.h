// How inline data and the live parts of mostly dead chunks are packed into new ones. Pure.
#pragma once

#include <vector>

#include "meta/types.h"

namespace claudefs::data {

inline constexpr u64 kJoinedMax = 256_KiB;

// Divides ascending extents into the contents of new chunks. Each has at most kJoinedMax bytes, unless it is
// a single extent, and lies within meta::kChunkSpan of the file.
std::vector<std::vector<meta::Extent>> group_for_repack(const std::vector<meta::Extent>& extents);
// Appends the extents that replace `group`, whose bytes are concatenated in `chunk`. Adjacent ones merge.
void append_replacements(const std::vector<meta::Extent>& group, meta::ChunkRef chunk,
                         std::vector<meta::Extent>& out);

}  // namespace claudefs::data
