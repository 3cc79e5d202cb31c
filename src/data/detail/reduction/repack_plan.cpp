#include "data/detail/reduction/repack_plan.h"

#include "meta/partial_chunks.h"

namespace claudefs::data {

std::vector<std::vector<meta::Extent>> group_for_repack(const std::vector<meta::Extent>& extents) {
  std::vector<std::vector<meta::Extent>> groups;
  u64 bytes = 0;
  for (const meta::Extent& extent : extents) {
    if (groups.empty() || bytes + extent.length > kJoinedMax ||
        extent.offset + extent.length - groups.back().front().offset > meta::kChunkSpan) {
      groups.emplace_back();
      bytes = 0;
    }
    groups.back().push_back(extent);
    bytes += extent.length;
  }
  return groups;
}

void append_replacements(const std::vector<meta::Extent>& group, meta::ChunkRef chunk,
                         std::vector<meta::Extent>& out) {
  for (const meta::Extent& extent : group) {
    if (&extent != &group.front() && out.back().offset + out.back().length == extent.offset)
      out.back().length += extent.length;
    else
      out.push_back({extent.offset, extent.length, chunk});
    chunk.offset_in_chunk += static_cast<u32>(extent.length);
  }
}

}  // namespace claudefs::data
