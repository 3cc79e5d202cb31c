#include "meta/detail/last_use.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/renamed_at.h"

namespace claudefs::meta {
namespace {

constexpr i64 kRelatimeSeconds = 86'400;
constexpr i64 kLatestSeconds = i64{1} << 60;  // users can set any time; sums must not overflow

std::string renames_stamped_key() { return level_key() + "5"; }

i64 rounded_up(Time time) { return std::min(time.seconds, kLatestSeconds) + 1; }

}  // namespace

void note_renames_stamped(ApplyContext& context) { context.store(renames_stamped_key(), context.now()); }

// With relatime, the first read after a change is recorded, but no other for a day after that. A mount that
// has the file open may not have heard of a later change, so that does not end the day.
i64 used_by(const Inode& file) {
  const Time changed = std::max({file.modified, file.changed, file.born});
  if (file.accessed <= file.born) return rounded_up(changed);
  return std::max(rounded_up(changed),
                  rounded_up(file.accessed) + (CFS_MUTANT(purge_ignores_relatime) ? 0 : kRelatimeSeconds));
}

i64 renamed_by(const ReadContext& state, const Inode& directory) {
  if (directory.parent == InodeId{} || CFS_MUTANT(purge_ignores_moved_directories)) return 0;
  const i64 stamped = renamed_at(directory) + 1;
  const Time stamped_since = state.load<Time>(renames_stamped_key()).value_or(Time{kLatestSeconds});
  if (directory.born > stamped_since || CFS_MUTANT(purge_ignores_unstamped_renames)) return stamped;
  // An earlier rename has left nothing but a ctime.
  return std::max(stamped, rounded_up(std::min(directory.changed, stamped_since)));
}

}  // namespace claudefs::meta
