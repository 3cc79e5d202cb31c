#include "client/detail/write/merge.h"

#include <algorithm>
#include <functional>

#include "base/check.h"

namespace claudefs::client {

std::vector<DirtySet::Piece> changed_runs(u64 offset, const Buffer& base, const Buffer& changed,
                                          std::size_t max_runs) {
  CFS_CHECK(base.size() == changed.size());
  const auto find = [&](std::size_t from, auto goes_on) -> std::size_t {
    const std::byte* const end = changed.data() + changed.size();
    return std::mismatch(changed.data() + from, end, base.data() + from, goes_on).first - changed.data();
  };
  std::vector<DirtySet::Piece> runs;
  for (std::size_t at = find(0, std::equal_to()); at != changed.size() && runs.size() < max_runs;) {
    const std::size_t end = find(at, std::not_equal_to());
    runs.push_back({offset + at, changed.slice(at, end - at)});
    at = find(end, std::equal_to());
  }
  return runs;
}

void merge_changes(ByteSpan base, ByteSpan changed, MutableByteSpan current) {
  CFS_CHECK(base.size() == changed.size() && base.size() == current.size());
  for (std::size_t i = 0; i < current.size(); ++i)
    current[i] = changed[i] != base[i] ? changed[i] : current[i];
}

}  // namespace claudefs::client
