#include "meta/service/lock_waits.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::meta {

bool LockWaits::wait(const LockOwner& waiter, const std::vector<LockOwner>& holders, runtime::Instant now) {
  std::erase_if(waiting_, [&](const auto& entry) { return entry.second.told + kEdgeLives <= now; });
  if (holders.empty()) {
    waiting_.erase(waiter);
    return false;
  }
  Wait& wait = waiting_[waiter];
  std::map<LockOwner, runtime::Instant> since;
  for (const LockOwner& holder : holders) {
    const auto before = wait.since.find(holder);
    since.emplace(holder, before == wait.since.end() ? now : before->second);
  }
  wait = {std::move(since), now};
  return std::ranges::any_of(wait.since, [&](const auto& edge) {
    std::set<LockOwner> seen;
    return edge.first == waiter || reaches(edge.first, waiter, edge.second, seen);
  });
}

bool LockWaits::reaches(const LockOwner& from, const LockOwner& to, runtime::Instant at,
                        std::set<LockOwner>& seen) const {
  const auto wait = waiting_.find(from);
  if (wait == waiting_.end() || (wait->second.told < at && !CFS_MUTANT(old_waits_count)) ||
      !seen.insert(from).second)
    return false;
  return std::ranges::any_of(wait->second.since, [&](const auto& edge) {
    return (edge.second <= at || CFS_MUTANT(old_waits_count)) &&
           (edge.first == to || reaches(edge.first, to, at, seen));
  });
}

}  // namespace claudefs::meta
