// Grants and recalls shared leases and names: docs/architecture/shared-directories.md.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/names.h"
#include "meta/ops/shared_directory.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kShareTimeout = 1500ms;  // less than a router's limit for one attempt
constexpr runtime::Duration kWatchSharedEvery = 50ms;
constexpr u64 kMaxShownLeadMs = 1000;
constexpr std::size_t kMaxHoldersToDisplace = 8;  // of a file that may be unlinked next
constexpr std::size_t kCrowd = 8;                 // holders; fewer are faster in one shard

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

bool may_delegate(const LedShard& led, const ShareDirectory& op, const Dentry& entry) {
  if (op.name.empty() || entry.type == FileType::directory) return false;
  const u64 cookie = cookie_of(op.name);
  if (led.table.shared().is_changing({op.directory, cookie}) && !CFS_MUTANT(sharing_delegates_changing_name))
    return false;
  return (entry.inode == InodeId{} ? op.if_absent : op.if_present) &&
         !led.sharing.is_polled(op.directory, cookie);
}

}  // namespace

// Admission ------------------------------------------------------------------------------------------------

// A session's own shared lease is in the way too, so a client need not know what its other requests do.
bool LeaseKeeper::conflicts_with_shared(const LedShard& led, SessionId session, const Claims& claims) {
  return std::ranges::any_of(whole_directories_of(claims),
                             [&](InodeId directory) { return led.table.shared().has_any(directory); }) ||
         std::ranges::any_of(claims.entries, [&](const EntryClaim& entry) {
           return other_holder_of(led, session, entry) != SessionId{};
         });
}

runtime::Instant LeaseKeeper::recall_shared(const LedPtr& led, SessionId session, const Claims& claims,
                                            runtime::Instant deadline) {
  for (const EntryClaim& entry : claims.entries) {
    const SessionId holder = other_holder_of(*led, session, entry);
    if (holder == SessionId{}) continue;
    CFS_PROBE(meta_name_recalled, "a request needs a name that is delegated to another client");
    led->sharing.note_conflict(entry.directory, cookie_of(entry.name));
    start_recall(led, entry.directory, holder, true);
  }
  const runtime::Instant now = env_.now();
  runtime::Instant again = deadline;
  for (const InodeId directory : whole_directories_of(claims)) {
    if (!led->table.shared().has_any(directory)) continue;
    if (std::ranges::count(claims.changes, directory) == 0) {
      if (const runtime::Instant earliest = led->sharing.earliest_drain(directory, now); now < earliest) {
        again = std::min(again, earliest);
        continue;
      }
      led->sharing.drain(directory, session, now, deadline);
    }
    for (const SessionId holder : led->table.shared().holders(directory))
      start_recall(led, directory, holder, true);
  }
  return again;
}

// Promised steps lock only their entries, and must not fail at their commit because of a chmod. A reader
// would be refused until they have arrived, and would have to drain again.
bool LeaseKeeper::finish_drains(LedShard& led, const Claims& claims) {
  const runtime::Instant now = env_.now();
  std::vector<InodeId> drained = claims.whole_directories(claims.reads);
  std::erase_if(drained, [&](InodeId directory) { return !led.sharing.is_draining(directory, now); });
  const auto has_promises = [&](InodeId directory) {
    return !check_free(service_.machine(led.shard)->reader(), promised_entries_lock(directory), true);
  };
  if (std::ranges::any_of(drained, has_promises)) return false;
  if (std::ranges::any_of(claims.whole_directories(claims.changes), has_promises) &&
      !CFS_MUTANT(sharing_chmod_overtakes_promise))
    return false;
  for (const InodeId directory : drained) led.sharing.end_drain(directory, now);
  if (!drained.empty()) led.drained.notify_all();
  return true;
}

LeaseKeeper::SharedChanges LeaseKeeper::note_changes(LedShard& led, SessionId session, const Claims& claims) {
  for (const InodeId directory : claims.whole_directories(claims.changes))
    led.sharing.note_whole_change(directory);
  SharedChanges shared;
  if (session == SessionId{}) return shared;
  for (const EntryClaim& entry : claims.entries) {
    led.sharing.note_change(entry.directory, session, env_.now());
    const std::size_t holders = led.table.shared().holder_count(entry.directory);
    if (holders == 0) continue;
    note_contention(led, entry.directory);
    (holders < kCrowd ? shared.among_few : shared.among_many).push_back(entry.directory);
  }
  return shared;
}

// Grants ---------------------------------------------------------------------------------------------------

// Returns false if the request is refused.
runtime::Task<Result<bool>> LeaseKeeper::wait_to_share(LedPtr led, SessionId session, InodeId directory,
                                                       runtime::Instant deadline) {
  const LeaseTable& table = led->table;
  for (;;) {
    if (led->over) co_return fail(Errc::not_leader, "the shard has another leader");
    co_await check_not_fenced(*led, session);
    if (!led->attached.contains(session) || led->fencing.contains(session) || !led->unreclaimed.empty() ||
        !led->sharing.is_active(directory, env_.now()) ||
        table.shared().is_changing({directory, SharedTable::kWhole}))
      co_return false;
    if (env_.now() >= deadline)
      co_return fail(Errc::unavailable, "another client has not given its lease back yet");
    if (const runtime::Instant paused = led->sharing.paused_until(directory); env_.now() < paused) {
      (void)co_await led->drained.wait_until(std::min(paused, deadline));
      continue;
    }
    const std::vector<SessionId> holders = table.holders(directory);
    if (holders.empty() && !table.is_recalled(directory, session)) co_return true;
    note_contention(*led, directory);
    for (const SessionId holder : holders) start_recall(led, directory, holder, false);
    (void)co_await led->changed.wait_until(deadline);
  }
}

runtime::Task<Result<Buffer>> LeaseKeeper::share_directory(cluster::ShardRequest request,
                                                           cluster::LeaseGrants* grants) {
  const ShareDirectory op = co_await wire::decode<ShareDirectory>(request.body);
  const SessionId session = request.id.session;
  const InodeId directory = op.directory;
  co_await raft_.read_barrier(request.shard);
  ShardMachine& machine = *service_.machine(request.shard);
  ShardMachine::Reads reads = [op](const ReadContext& rows) { (void)read_shared_directory(rows, op); };
  co_await machine.warm_if_cold(std::move(reads));
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader, "the shard has another leader");
  if (level_of(machine.reader()) < kSharedDirectoryLevel) co_return fail(Errc::unsupported, kNeedsLevel);
  co_await check_volume(machine.reader(), session, std::vector(1, directory));
  co_await load_directory(machine.reader(), directory);
  if (op.term == led->term)
    for (const ShareDirectory::Release& name : op.released)
      led->table.shared().release({directory, name.cookie}, session, name.delegation);
  led->sharing.note_request(directory, session, op.without_contention, env_.now());

  const runtime::Instant deadline = env_.now() + kShareTimeout;
  for (Guard guard;;) {
    ShareDirectory::Reply reply;
    const bool may_share = co_await wait_to_share(led, session, directory, deadline);
    if (!may_share) {
      reply.retry_ms = static_cast<u32>(led->sharing.suspended_for(directory, env_.now()) / 1ms);
      co_return wire::encode(reply);
    }
    // From here to the grant no other task runs.
    reply = co_await read_shared_directory(machine.reader(), op);
    if (reply.directory.id == InodeId{}) co_return wire::encode(reply);
    const InodeId file = reply.entry.inode;
    const bool delegates = may_delegate(*led, op, reply.entry);
    const bool takes_file =
        delegates && reply.inode && led->table.holders(file).size() <= kMaxHoldersToDisplace;
    Claims claims;
    if (!op.name.empty()) claims.entries.push_back({directory, op.name, false});
    if (reply.inode) (takes_file ? claims.changes : claims.reads).push_back(file);
    if (!free_for(*led, session, claims)) {
      guard = co_await admit(request.shard, session, claims);
      continue;
    }
    reply.term = led->term;
    grant_shared(led, session, directory);
    if (delegates &&
        led->table.shared().delegate({directory, cookie_of(op.name)}, session, ++led->sequence)) {
      CFS_PROBE(meta_name_delegated, "a name in a shared directory is delegated");
      reply.delegation = led->sequence;
      led->sharing.note_change(directory, session, env_.now());
    }
    if (reply.inode) grant(*led, session, {file}, takes_file ? 1 : 0, grants);
    reply.is_writable =
        grants != nullptr && !grants->leases.empty() && grants->leases.back().mode == LeaseMode::write;
    co_return wire::encode(reply);
  }
}

void LeaseKeeper::grant_shared(const LedPtr& led, SessionId session, InodeId directory) {
  led->table.shared().grant(directory, session);
  if (led->watched.insert(directory).second) scope_.spawn(watch_shared(led, directory));
}

void LeaseKeeper::restore_shared(const LedPtr& led, SessionId session, const SharedLease& lease) {
  if (CFS_MUTANT(sharing_not_reclaimed)) return;
  CFS_PROBE(meta_shared_lease_reclaimed, "a new leader learns of a shared lease");
  grant_shared(led, session, lease.directory);
  for (const u64 cookie : lease.names)
    (void)led->table.shared().delegate({lease.directory, cookie}, session, 0);
}

// The holders show the current time as the directory's mtime, which must stop soon after the changes do.
runtime::Task<void> LeaseKeeper::watch_shared(LedPtr led, InodeId directory) {
  while (!led->over && led->table.shared().has_any(directory)) {
    if (led->unreclaimed.empty() && !led->sharing.is_active(directory, env_.now()))
      for (const SessionId holder : led->table.shared().holders(directory))
        start_recall(led, directory, holder, true, true);
    co_await env_.executor().sleep(kWatchSharedEvery);
  }
  led->watched.erase(directory);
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
