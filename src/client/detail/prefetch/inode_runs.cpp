#include "client/detail/prefetch/inode_runs.h"

#include <algorithm>

namespace claudefs::client {
namespace {
constexpr u64 kNear = 8;  // ids; directories lie between files, and threads overtake each other
constexpr u64 kStep = 2;
constexpr u64 kMinRunWindow = 4;  // a smaller window fetches nothing
constexpr std::ptrdiff_t kLatestRuns = 8;
}  // namespace

// Each file that is read widens the window, and each id that is passed over narrows it as much. So nothing is
// fetched for a program that takes every second file or fewer, as one of several workers does.
std::vector<InodeId> InodeRuns::note_read(InodeId file, const AheadBudget& budget) {
  const u64 id = file.value;
  const auto found = std::ranges::find_if(runs_, [this, id](const Run& run) {
    if (run.last == 0) return false;
    // A random id is often near one of so many runs. So an older run must have proved itself, or fit exactly.
    if (&run - runs_.data() >= kLatestRuns && run.window < kMinRunWindow) return id == run.last + 1;
    return id + kNear >= run.last && id <= run.last + kNear;
  });
  const bool is_new = found == runs_.end();
  const auto place = is_new ? std::prev(runs_.end()) : found;
  std::rotate(runs_.begin(), place, std::next(place));
  Run& run = runs_.front();
  if (is_new) run = {id, id, 0, {}};
  run.pace.note(budget);
  if (id == run.last) return {};

  u64 passed = id > run.last ? id - run.last - 1 : 0;
  // A late file was counted as passed over.
  const u64 wider = run.window + (id < run.last ? 2 * kStep : kStep);
  run.window = std::min(wider - std::min(wider, passed * kStep), kMaxReadWindow);
  run.last = std::max(run.last, id);
  run.told = std::max(run.told, run.last);
  const u64 ahead = std::min(run.window, run.pace.files_that_fit(budget));
  if (id != run.last || run.window < kMinRunWindow || run.told - run.last > ahead / 2) return {};
  std::vector<InodeId> out;
  while (run.told < run.last + ahead) out.emplace_back(++run.told);
  return out;
}

}  // namespace claudefs::client
