#include "simulator/lock_oracle.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/probe.h"

namespace claudefs::simulator {

namespace {

constexpr runtime::Duration kPromptProbes = std::chrono::milliseconds(400);  // from one reply to the next
constexpr runtime::Duration kSleepNoticed = std::chrono::milliseconds(200);
constexpr runtime::Duration kIdleLockMax = std::chrono::seconds(8);  // places of dead waiters last three

}  // namespace

void LockOracle::sleeps(u64 number, Instant at) {
  const auto wait = waits_.find(number);
  if (wait == waits_.end()) return;
  wait->second.slept = at;
  if (!wait->second.queued) wait->second.queued = at;
}

void LockOracle::probe(u64 number, std::optional<bool> is_free, Instant at) {
  const auto found = waits_.find(number);
  if (found == waits_.end()) return;
  Wait& wait = found->second;
  const bool is_prompt = at - std::exchange(wait.probed, at) <= kPromptProbes && is_free.has_value();
  wait.is_disturbed |= !is_prompt;
  // A waiter that is awake may have its turn, and wait for a slow commit.
  const bool all_sleep = std::ranges::all_of(waits_, [&](const auto& each) {
    const Wait& other = each.second;
    return other.lock.file != wait.lock.file || other.lock.flock != wait.lock.flock ||
           (other.queued && at - other.slept <= kSleepNoticed);
  });
  if (!is_prompt || !*is_free || !all_sleep) wait.idle_since = at;
  if (at - wait.idle_since <= kIdleLockMax) return;
  wait.idle_since = at;
  suspicions_.push_back({wait.lock.by, wait.lock.by,
                         fmt::format("file {:#x}: the wait for lock {} makes no progress at {} ns, though "
                                     "nothing is locked",
                                     wait.lock.file, number, at.ns)});
}

// Whatever blocks the earlier waiter blocks this one too, so it cannot have passed legitimately.
void LockOracle::check_order(u64 number, const Wait& served, Instant at) {
  const Held& lock = served.lock;
  for (const auto& [other_number, other] : waits_) {
    const Held& theirs = other.lock;
    const bool covers = lock.exclusive && lock.file == theirs.file && lock.flock == theirs.flock &&
                        lock.start <= theirs.start && theirs.end <= lock.end;
    if (other_number == number || !covers || !other.queued || other.is_disturbed ||
        at - other.probed > kPromptProbes)
      continue;
    CFS_PROBE(sim_lock_order_judged, "a waiter gets a lock while another waits for it");
    if (*other.queued >= served.began) continue;
    suspicions_.push_back({lock.by, theirs.by,
                           fmt::format("file {:#x}: lock {} was granted at {} ns, out of order: lock {} was "
                                       "queued before it was requested",
                                       lock.file, number, at.ns, other_number)});
  }
}

void LockOracle::granted(u64 number, const Held& lock, Instant at) {
  if (const auto wait = waits_.find(number); wait != waits_.end()) check_order(number, wait->second, at);
  for (const auto& [other_number, other] : held_) {
    const bool excludes = other.file == lock.file && other.flock == lock.flock &&
                          (other.exclusive || lock.exclusive) && other.start <= lock.end &&
                          lock.start <= other.end;
    if (!excludes) continue;
    suspicions_.push_back(
        {lock.by, other.by,
         fmt::format("file {:#x}: lock {} was granted to client {} life {} at {} ns, while client {} life {} "
                     "holds lock {}",
                     lock.file, number, lock.by.client, lock.by.life, at.ns, other.by.client, other.by.life,
                     other_number)});
  }
  held_[number] = lock;
}

void LockOracle::lost(Process by) {
  lost_.insert(by);
  std::erase_if(waits_, [&](const auto& entry) { return entry.second.lock.by == by; });
  std::erase_if(held_, [&](const auto& entry) { return entry.second.by == by; });
}

std::optional<std::string> LockOracle::judge_suspicions() {
  for (const Suspicion& one : std::exchange(suspicions_, {}))
    if (!lost_.contains(one.one) && !lost_.contains(one.other)) return one.text;
  return std::nullopt;
}

}  // namespace claudefs::simulator
