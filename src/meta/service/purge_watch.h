// The write leases that a leader holds itself, on files that it may purge. No client gets at such a file
// without a recall, so a lease that is still held proves that none has tried.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "base/ids.h"
#include "runtime/executor.h"
#include "runtime/task.h"

namespace claudefs::meta {

inline constexpr SessionId kPurgeSession{~u64{1}};

struct PurgeWatches {
  std::map<InodeId, runtime::Instant> since;  // stays after a recall
  std::set<InodeId> removing;                 // their removal is proposed, so recalls wait for its outcome
};

struct LedShard;

// Returns false if a client has a lease on the file, or is changing it.
bool begin_watch(LedShard& led, InodeId file, runtime::Instant now);
bool is_watched(const LedShard& led, InodeId file);
void end_watch(LedShard& led, InodeId file);
runtime::Task<void> recall_watch(runtime::Executor* executor, std::shared_ptr<LedShard> led, InodeId file);
void end_abandoned_watches(LedShard& led, runtime::Instant now);

}  // namespace claudefs::meta
