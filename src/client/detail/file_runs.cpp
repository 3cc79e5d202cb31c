#include "client/detail/file_runs.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::client {
namespace {
constexpr u64 kNear = 8;  // ids; directories lie between files, and threads overtake each other
constexpr u64 kStep = 2;
}  // namespace

// Each file that is read widens the window, and each id that is passed over narrows it as much. So nothing is
// fetched for a program that takes every second file or fewer, as one of several workers does.
std::vector<InodeId> FileRuns::note_read(InodeId file) {
  const u64 id = file.value;
  const auto found = std::ranges::find_if(runs_, [id](const Run& run) {
    return run.last != 0 && id + kNear >= run.last && id <= run.last + kNear;
  });
  const bool is_new = found == runs_.end();
  const auto place = is_new ? std::prev(runs_.end()) : found;
  std::rotate(runs_.begin(), place, std::next(place));
  Run& run = runs_.front();
  if (is_new) run = {id, id, 0};
  if (id == run.last) return {};

  u64 passed = id > run.last ? id - run.last - 1 : 0;
  if (CFS_MUTANT(client_fetches_passed_files, "client: files are fetched ahead for who reads few of them"))
    passed = 0;
  // A late file was counted as passed over.
  const u64 wider = run.window + (id < run.last ? 2 * kStep : kStep);
  run.window = std::min(wider - std::min(wider, passed * kStep), kWindowMost);
  run.last = std::max(run.last, id);
  run.told = std::max(run.told, run.last);
  if (id != run.last || run.window < kWindowLeast || run.told - run.last > run.window / 2) return {};
  std::vector<InodeId> out;
  while (run.told < run.last + run.window) out.emplace_back(++run.told);
  return out;
}

}  // namespace claudefs::client
