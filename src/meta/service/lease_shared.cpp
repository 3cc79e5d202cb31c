// Recalls the shared leases and names that release 0.4.0 has granted:
// docs/architecture/shared-directories.md#older-releases.
#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/names.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;

constexpr u64 kMaxShownLeadMs = 1000;

std::vector<InodeId> whole_directories_of(const Claims& claims) {
  std::vector<InodeId> out = claims.whole_directories(claims.changes);
  if (!CFS_MUTANT(sharing_ignored_by_reads))
    std::ranges::copy(claims.whole_directories(claims.reads), std::back_inserter(out));
  return out;
}

// The other session that has the name delegated, or 0.
SessionId other_holder_of(const LedShard& led, SessionId session, const EntryClaim& entry) {
  const SharedTable& shared = led.table.shared();
  if (!shared.has_any(entry.directory) || CFS_MUTANT(sharing_ignores_names)) return {};
  const SessionId holder = shared.holder_of({entry.directory, cookie_of(entry.name)});
  return holder == session ? SessionId{} : holder;
}

}  // namespace

// A session's own shared lease is in the way too, so a client need not know what its other requests do.
bool LeaseKeeper::conflicts_with_shared(const LedShard& led, SessionId session, const Claims& claims) {
  return std::ranges::any_of(whole_directories_of(claims),
                             [&](InodeId directory) { return led.table.shared().has_any(directory); }) ||
         std::ranges::any_of(claims.entries, [&](const EntryClaim& entry) {
           return other_holder_of(led, session, entry) != SessionId{};
         });
}

// Promised steps lock only their entries, and must not fail at their commit because of a chmod.
bool LeaseKeeper::awaits_promised_steps(const LedShard& led, const Claims& claims) const {
  const auto has_promises = [&](InodeId directory) {
    return !check_free(service_.machine(led.shard)->reader(), promised_entries_lock(directory), true);
  };
  return std::ranges::any_of(claims.whole_directories(claims.changes), has_promises) &&
         !CFS_MUTANT(sharing_chmod_overtakes_promise);
}

void LeaseKeeper::restore_shared(const LedPtr& led, SessionId session, const SharedLease& lease) {
  if (CFS_MUTANT(sharing_not_reclaimed)) return;
  led->table.shared().restore(lease.directory, session, lease.names);
  scope_.spawn(recall_shared(led, lease.directory, session));
}

// The holder can commit its changes only when all sessions have reclaimed their leases.
runtime::Task<void> LeaseKeeper::recall_shared(LedPtr led, InodeId directory, SessionId holder) {
  while (!led->over && !led->unreclaimed.empty()) co_await led->changed.wait();
  if (!led->over) start_recall(led, directory, holder, true, true);
}

runtime::Task<Result<Buffer>> LeaseKeeper::commit_shown_time(cluster::ShardRequest request) {
  CommitShownTime op = co_await wire::decode<CommitShownTime>(request.body);
  const SessionId session = request.id.session;
  co_await raft_.read_barrier(request.shard);
  const ReadContext& state = service_.machine(request.shard)->reader();
  if (level_of(state) < kSharedDirectoryLevel) co_return fail(Errc::unsupported, kNeedsLevel);
  Claims claims;
  claims.changes = claims.beside_shared = std::vector(1, op.directory);
  co_await check_volume(state, session, claims.changes);
  const Inode before = co_await load_directory(state, op.directory);
  if (before.changed >= op.at) co_return wire::encode(Nothing{});
  // After a session has expired, its successor sends this and may have a read lease by now.
  const Guard guard = co_await admit(request.shard, SessionId{}, claims);
  const auto clock = [this](u64 lead_ms) { return time_of(hlc_after(hlc_of(env_.wall_now()), lead_ms)); };
  if (!guard.led()->table.shared().holds(op.directory, session))
    op.at = std::min(op.at, clock(kMaxShownLeadMs));
  Buffer reply = co_await service_.propose(request.shard, request.kind, request.id, wire::encode(op));
  // A change that this leader stamps afterwards must get a later time.
  while (clock(0) <= op.at && op.at <= clock(kMaxShownLeadMs)) co_await env_.executor().sleep(1ms);
  co_return reply;
}

}  // namespace claudefs::meta
