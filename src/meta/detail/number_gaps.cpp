#include "meta/detail/number_gaps.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/steps.h"

namespace claudefs::meta {
namespace {

u64 block_in(std::string_view key) { return number_in(key, 1, NumberGaps::kBlockBytes - 1); }
unsigned place_in(std::string_view key) { return static_cast<u8>(key.back()); }

}  // namespace

bool NumberGaps::Gap::is_of(std::string_view key) const {
  return key.size() == kKeyBytes && key.front() == table && block_in(key) == block;
}

bool NumberGaps::lacks(std::string_view key) const {
  return std::ranges::any_of(gaps_, [key](const Gap& gap) {
    return gap.is_of(key) && gap.begin <= place_in(key) && place_in(key) < gap.end;
  });
}

// Each block gets one search at most: where rows lie between the missing ones, more would not pay.
bool NumberGaps::note_missing(std::string_view key) {
  if (key.size() != kKeyBytes) return false;
  // A new directory between new files has a number far from theirs, and must not displace their gap.
  if (const InodeId id{number_in(key, 1)}; id == as_directory(id)) return false;
  const Gap nothing{key.front(), block_in(key), place_in(key), 0};
  const auto gap = std::ranges::find(gaps_, key.front(), &Gap::table);
  if (gap == gaps_.end())
    gaps_.push_back(nothing);
  else if (!gap->is_of(key))
    *gap = nothing;
  else
    return gap->end == 0 && gap->begin < place_in(key);
  return false;
}

void NumberGaps::add(std::string_view key, unsigned end) {
  *std::ranges::find(gaps_, key.front(), &Gap::table) = {key.front(), block_in(key), place_in(key), end};
}

void NumberGaps::note_row(std::string_view key) {
  if (CFS_MUTANT(meta_row_in_gap_not_noted, "meta: a row is not found that was stored where there were none"))
    return;
  for (Gap& gap : gaps_)
    if (gap.is_of(key) && gap.begin <= place_in(key) && place_in(key) < gap.end)
      gap.begin = place_in(key) + 1;
}

}  // namespace claudefs::meta
