#include "meta/service/purge_watch.h"

#include "base/mutant.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {

bool begin_watch(LedShard& led, InodeId file, runtime::Instant now) {
  if (is_watched(led, file)) return true;
  if (led.over || !led.unreclaimed.empty() || !led.table.in_the_way(file, kPurgeSession, true).empty())
    return false;
  if (led.table.grant(file, kPurgeSession, LeaseMode::write, 0) != LeaseMode::write) return false;
  led.purge.since[file] = now;
  return true;
}

bool is_watched(const LedShard& led, InodeId file) {
  return !led.over && led.table.mode_of(file, kPurgeSession) == LeaseMode::write &&
         !led.table.is_recalled(file, kPurgeSession);
}

void end_watch(LedShard& led, InodeId file) {
  led.purge.since.erase(file);
  led.table.reduce(file, kPurgeSession, LeaseMode::none);
  led.changed.notify_all();
}

runtime::Task<void> recall_watch(runtime::Executor* executor, LedPtr led, InodeId file) {
  co_await executor->yield();  // the request that recalls it must be waiting before it is woken
  while (!led->over && led->purge.removing.contains(file) && !CFS_MUTANT(purge_admits_during_removal))
    co_await led->changed.wait();
  led->table.reduce(file, kPurgeSession, LeaseMode::none);
  led->table.end_recall(file, kPurgeSession);
  led->changed.notify_all();
}

void end_abandoned_watches(LedShard& led, runtime::Instant now) {
  constexpr runtime::Duration kAbandonedAfter = std::chrono::hours(1);
  std::vector<InodeId> abandoned;
  for (const auto& [file, since] : led.purge.since)
    if (now - since > kAbandonedAfter && !led.purge.removing.contains(file)) abandoned.push_back(file);
  for (const InodeId file : abandoned) end_watch(led, file);
}

}  // namespace claudefs::meta
