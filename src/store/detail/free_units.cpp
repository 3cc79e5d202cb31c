#include "store/detail/free_units.h"

#include <algorithm>

#include "base/check.h"

namespace claudefs::store::detail {

void FreeUnits::insert(Run run) {
  runs_[run.start] = run.count;
  sizes_.emplace(run.count, run.start);
  count_ += run.count;
}
void FreeUnits::erase(Run run) {
  runs_.erase(run.start);
  sizes_.erase({run.count, run.start});
  count_ -= run.count;
}

void FreeUnits::add(Run run) {
  while (run.count != 0) {
    const u32 left = kUnitsPerGroup - run.start % kUnitsPerGroup;
    Run part{run.start, std::min(run.count, left)};
    run = {run.start + part.count, run.count - part.count};
    const auto next = runs_.lower_bound(part.start);
    CFS_CHECK(next == runs_.end() || next->first >= part.start + part.count);
    if (next != runs_.begin()) {
      const auto [start, count] = *std::prev(next);
      CFS_CHECK(start + count <= part.start);
      if (start + count == part.start && part.start % kUnitsPerGroup != 0) {
        erase({start, count});
        part = {start, count + part.count};
      }
    }
    const u32 end = part.start + part.count;
    if (const auto after = runs_.find(end); after != runs_.end() && end % kUnitsPerGroup != 0) {
      const u32 count = after->second;
      erase({end, count});
      part.count += count;
    }
    insert(with_spilled_neighbours(part));
  }
  spill();
}

void FreeUnits::spill() {
  while (runs_.size() > max_runs_) {
    const auto [count, start] = *sizes_.begin();
    erase({start, count});
    std::vector<bool>& bits = spilled_.try_emplace(start / kUnitsPerGroup, kUnitsPerGroup).first->second;
    std::fill_n(bits.begin() + start % kUnitsPerGroup, count, true);
    spilled_count_ += count;
  }
}

// Takes the adjacent units out of the bitmap.
Run FreeUnits::with_spilled_neighbours(Run run) {
  const auto group = spilled_.find(run.start / kUnitsPerGroup);
  if (group == spilled_.end()) return run;
  std::vector<bool>& bits = group->second;
  u32 first = run.start % kUnitsPerGroup, end = first + run.count;
  while (first != 0 && bits[first - 1]) bits[--first] = false;
  while (end != kUnitsPerGroup && bits[end]) bits[end++] = false;
  spilled_count_ -= end - first - run.count;
  return {group->first * kUnitsPerGroup + first, end - first};
}

void FreeUnits::refill() {
  while (runs_.size() <= max_runs_ / 2 && !spilled_.empty()) {
    const auto& [group, bits] = *spilled_.begin();
    for (u32 unit = 0; unit < kUnitsPerGroup; ++unit)
      if (bits[unit]) insert(with_spilled_neighbours({group * kUnitsPerGroup + unit, 0}));
    spilled_.erase(spilled_.begin());
  }
}

std::vector<Run> FreeUnits::runs() const {
  std::vector<Run> out;
  for (const auto& [start, count] : runs_) out.push_back({start, count});
  return out;
}

std::optional<Run> FreeUnits::take_near(u32 unit, u32 count) {
  constexpr int kRunsTried = 64;
  refill();
  if (sizes_.empty() || sizes_.rbegin()->first < count) return std::nullopt;
  Run run{sizes_.rbegin()->second, sizes_.rbegin()->first};
  auto next = runs_.lower_bound(unit);
  for (int tried = 0; tried < kRunsTried && next != runs_.end() && next->second < count; ++tried) ++next;
  if (next != runs_.end() && next->second >= count) run = {next->first, next->second};
  erase(run);
  if (count != run.count) insert({run.start + count, run.count - count});
  return Run{run.start, count};
}

std::vector<Run> FreeUnits::take(u32 count) {
  CFS_CHECK(count <= this->count());
  std::vector<Run> out;
  while (count != 0) {
    refill();
    auto best = sizes_.lower_bound({count, 0});
    if (best == sizes_.end()) best = std::prev(sizes_.end());
    const Run run{best->second, best->first};
    const u32 taken = std::min(count, run.count);
    erase(run);
    if (taken != run.count) insert({run.start + taken, run.count - taken});
    out.push_back({run.start, taken});
    count -= taken;
  }
  return out;
}

}  // namespace claudefs::store::detail
