// What the leader of a shard does in the background.
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/expiry.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/suspension.h"
#include "meta/detail/trash.h"
#include "meta/level.h"
#include "meta/service/namespace_service.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kHoldOpenFor = 30s;  // after the last HoldOpen that names an inode
constexpr runtime::Duration kLeaderStalledAfter = 10s;
constexpr u64 kOpenOrphanAge = 30'000;           // milliseconds; by then its holder has sent a HoldOpen
constexpr u64 kOrphanAge = 2'000;                // milliseconds; somebody may just be opening it
constexpr u64 kSuspendedOrphanAge = 86'400'000;  // milliseconds
constexpr u64 kSessionIdle = 3'600'000;          // milliseconds
constexpr u64 kTombstoneAge = 600'000;           // longer than a transaction may take to be decided
constexpr runtime::Duration kPreparedAge = 2s;   // after that the coordinator is asked
constexpr std::size_t kOrphansAtOnce = 256;      // takes some milliseconds of the reactor
constexpr std::size_t kOrphansLookedAt = 4096;   // so does this
constexpr u32 kSpaceEvery = 4;                   // seconds
constexpr u64 kShareForSpace = 8;                // each time, the trash gives up this part of its size

bool has_rows_in(const ReadContext& state, Table which) {
  bool any = false;
  const std::string table = key_of_table(which);
  state.scan(table, table, [&](std::string_view, std::string_view) {
    any = true;
    return false;
  });
  return any;
}

void read_orphan_rows(const ReadContext& state, const std::string& from) {
  reads_of_scan(key_of_table(Table::orphan), kOrphansLookedAt + 1, from)(state);
  (void)last_suspension(state);
}

bool has_more_work(std::string_view task, const Result<bool>& more, ShardId shard) {
  return runtime::report_outcome(task, more, shard) && *more;
}

}  // namespace

runtime::Task<void> NamespaceService::format(ShardId shard, Term) {
  if (shard != kRootInode.shard()) co_return;
  co_await service_.machine(shard)->warm_if_cold(reads_of_row(inode_key(kRootInode)));
  while (!service_.machine(shard)->reader().get(inode_key(kRootInode))) {
    const Result<Nothing> done = co_await service_.propose_op(shard, Format()).result();
    if (!done) co_await service_.env().executor().sleep(200ms);
  }
}

// clean_up() calls this every second. After a longer gap, reports of open files may be unread, and their
// clients may have given up. Any task may be the first to run then.
NamespaceService::TrashSearch& NamespaceService::trash_search(ShardId shard) {
  TrashSearch& search = trash_searches_[shard];
  const runtime::Instant now = service_.env().now();
  if (now - std::exchange(search.used_at, now) > kLeaderStalledAfter)
    search.open_files_known_at = std::max(search.open_files_known_at, now + kHoldOpenFor);
  return search;
}

// Clients remove thousands of files a second, so this goes on while there is more to do. It pauses for a
// third of that time.
runtime::Task<void> NamespaceService::clean_up(ShardId shard, Term) {
  runtime::Env& env = service_.env();
  OrphanSearch search{.not_before = env.now() + kHoldOpenFor};
  trash_search(shard) = {.open_files_known_at = search.not_before, .used_at = env.now()};
  if (co_await service_.barrier(shard).result() &&
      !co_await read_warmed(service_, shard, has_rows_in, Table::session))
    trash_search(shard).open_files_known_at = env.now();
  runtime::Instant next = runtime::next_round(env.now(), 1s);
  for (u32 round = 1;; ++round) {
    co_await env.executor().sleep_until(next);
    next = runtime::next_round(env.now(), 1s);
    orphan_clock_.read(env, kHoldOpenFor);
    bool orphans = true, trash = true;
    while (env.now() < next) {
      const runtime::Instant began = env.now();
      if (orphans) orphans = has_more_work("orphan_purge", co_await purge(shard, &search).result(), shard);
      if (trash) trash = has_more_work("trash_expiry", co_await expire_trash(shard).result(), shard);
      if (!orphans && !trash) break;
      co_await env.executor().sleep(1ms + (env.now() - began) / 2);
    }
    // The files that wait for the purge may free enough space. So the trash loses only one batch meanwhile.
    const bool purge_is_behind = orphans || env.now() < search.not_before;
    if (round % kSpaceEvery == 0)
      runtime::report_outcome("trash_shrink", co_await shrink_trash(shard, purge_is_behind).result(), shard);
    if (round % 60 == 0) runtime::report_outcome("session_expiry", co_await expire(shard).result(), shard);
  }
}

NamespaceService::Hold NamespaceService::hold_on(ShardId shard, InodeId inode) const {
  Hold strongest = Hold::none;
  const ReadContext& state = service_.machine(shard)->reader();
  const runtime::Instant now = service_.env().now();
  for (auto at = held_open_.lower_bound({inode, SessionId{}});
       at != held_open_.end() && at->first.first == inode; ++at) {
    if (now - at->second.at >= kHoldOpenFor) continue;
    const auto record = state.load<SessionRecord>(session_key(at->first.second));
    if (!record || !record->fenced) strongest = std::max(strongest, at->second.use);
  }
  return strongest;
}

bool NamespaceService::is_old_orphan(Hlc removed, bool was_open) {
  runtime::WallTime now = service_.env().wall_now();
  if (was_open && !CFS_MUTANT(meta_clock_step_purges_open_file))
    now = orphan_clock_.read(service_.env(), kHoldOpenFor);
  return removed < hlc_before(hlc_of(now), was_open ? kOpenOrphanAge : kOrphanAge);
}

Hlc NamespaceService::open_orphans_kept_before(ShardId shard) const {
  const Hlc last = last_suspension(state(shard));
  const bool is_recent = hlc_after(last, kSuspendedOrphanAge) > hlc_of(service_.env().wall_now());
  return is_recent && !(trash_.is_space_short && trash_.is_space_short()) ? last : Hlc{};
}

void NamespaceService::scan_unheld_orphans(ShardId shard,
                                           const std::function<bool(const Inode&)>& visit) const {
  const Hlc kept_before = open_orphans_kept_before(shard);
  const Hlc latest = hlc_after(hlc_of(service_.env().wall_now()), kRemovalAheadMax);
  const std::string table = key_of_table(Table::orphan);
  std::vector<InodeId> found;
  std::size_t looked_at = 0;
  state(shard).scan(table, table, [&](std::string_view key, std::string_view value) {
    const Result<OrphanRecord> orphan = wire::decode<OrphanRecord>(as_bytes(value));
    CFS_CHECK(orphan.has_value());
    const InodeId inode{number_in(key, 1)};
    const bool is_kept = orphan->since > latest || (orphan->was_open && orphan->since < kept_before);
    if (!is_kept && !is_held(shard, inode)) found.push_back(inode);
    return ++looked_at < kOrphansLookedAt;
  });
  for (const InodeId id : found)
    if (const std::optional<Inode> inode = state(shard).load<Inode>(inode_key(id)); inode && !visit(*inode))
      return;
}

std::vector<InodeId> NamespaceService::purgeable(ShardId shard, OrphanSearch& search) {
  std::vector<InodeId> out;
  const runtime::Instant now = service_.env().now();
  search.not_before = std::max(search.not_before, trash_search(shard).open_files_known_at);
  if (now < search.not_before) return out;
  if (search.from.empty())
    std::erase_if(held_open_, [&](const auto& entry) { return now - entry.second.at >= kHoldOpenFor; });
  const std::string table = key_of_table(Table::orphan), from = std::exchange(search.from, {});
  std::optional<Hlc> kept_before;
  const auto is_kept = [&](const OrphanRecord& orphan) {
    if (!orphan.was_open) return false;
    if (!kept_before) kept_before = open_orphans_kept_before(shard);
    return orphan.since < *kept_before;
  };
  std::size_t looked_at = 0;
  state(shard).scan(table, from, [&](std::string_view key, std::string_view value) {
    if (out.size() == kOrphansAtOnce || looked_at++ == kOrphansLookedAt) {
      search.from = key;
      return false;
    }
    const Result<OrphanRecord> orphan = wire::decode<OrphanRecord>(as_bytes(value));
    CFS_CHECK(orphan.has_value());
    const InodeId inode{number_in(key, 1)};
    if (is_old_orphan(orphan->since, orphan->was_open) && !is_held(shard, inode) && !is_kept(*orphan))
      out.push_back(inode);
    return true;
  });
  return out;
}

runtime::Task<Result<bool>> NamespaceService::purge(ShardId shard, OrphanSearch* search) {
  if (service_.env().now() >= search->not_before)
    co_await service_.machine(shard)->warm_if_cold(reads_by(read_orphan_rows, search->from));
  PurgeInodes op{purgeable(shard, *search)};
  // The scan itself may have waited for the disk.
  if (service_.env().now() < trash_search(shard).open_files_known_at) op.inodes.clear();
  if (!op.inodes.empty()) {
    if (level_of(state(shard)) >= kGuardedPurgeLevel) op.last_suspension = last_suspension(state(shard));
    CFS_PROBE(meta_orphans_purged, "files without names that nobody holds open go");
    co_await service_.call_op(shard, std::move(op));  // unlike propose_op, this recalls leases
  }
  while (co_await read_warmed(service_, shard, has_rows_in, Table::purge))
    co_await service_.propose_op(shard, PurgeExtents());
  co_return !search->from.empty();
}

// If space is short, deletes the oldest eighth of the trash. It does not delete more at once, because the
// disks show the new free space only after up to half a minute.
runtime::Task<Result<void>> NamespaceService::shrink_trash(ShardId shard, bool one_batch) {
  if (!trash_.is_space_short || !trash_.is_space_short()) co_return Result<void>();
  co_await service_.machine(shard)->warm_if_cold(reads_of_row(usage_key()));
  const auto usage = state(shard).load<ShardUsageReply>(usage_key()).value_or(ShardUsageReply{});
  EmptyTrash op;
  op.before = Hlc{~u64{0}};
  op.bytes_max = usage.trashed_bytes / kShareForSpace;
  for (u64 files = 0;;) {
    const EmptyTrashReply done = co_await service_.propose_op(shard, op);
    files += done.files;
    const bool is_enough = done.bytes >= op.bytes_max || files >= usage.trashed_inodes / kShareForSpace;
    if (one_batch || done.end || is_enough) co_return Result<void>();
    op.after = done.next;
    op.bytes_max -= done.bytes;
  }
}

runtime::Task<Result<bool>> NamespaceService::expire_trash(ShardId shard) {
  TrashPlace& looked_at = trash_looked_at_[shard];
  const TrashPolicy policy{.keep = trash_.keep};
  DueTrash due =
      co_await read_warmed(service_, shard, due_trash, looked_at, hlc_of(service_.env().wall_now()), policy);
  looked_at = due.next;
  if (due.places.empty()) co_return false;
  co_await service_.propose_op(shard, ExpireTrash{std::move(due.places)});
  co_return due.next.inode != InodeId{};
}

runtime::Task<Result<void>> NamespaceService::expire(ShardId shard) {
  for (bool more = true; more;) {
    const Hlc now = hlc_of(service_.env().wall_now());
    const Expire op{hlc_before(now, kSessionIdle), hlc_before(now, kTombstoneAge)};
    // A command would wake an idle shard on all its replicas.
    if ((co_await read_warmed(service_, shard, find_expired, op)).empty()) break;
    const PurgeReply done = co_await service_.propose_op(shard, op);
    more = done.more;
  }
  co_return Result<void>();
}

// Looks for transactions that were prepared here and have not ended: their coordinator may have died before
// it decided. A transaction is late by its stamp or by the time that this leader has seen it. Either alone is
// not reliable, since clocks may be set and leaders may change.
runtime::Task<void> NamespaceService::resolve_prepared(ShardId shard, Term) {
  std::map<TxnId, runtime::Instant> seen;
  for (;;) {
    co_await runtime::sleep_until_round(service_.env().executor(), 500ms);
    co_await service_.machine(shard)->warm_if_cold(reads_of_scan(key_of_table(Table::prepared)));
    const runtime::Instant now = service_.env().now();
    const Hlc late = hlc_before(hlc_of(service_.env().wall_now()), kPreparedAge / 1ms);
    std::map<TxnId, runtime::Instant> still;
    std::vector<Prepare> waiting;
    const std::string table = key_of_table(Table::prepared);
    service_.machine(shard)->reader().scan(table, table, [&](std::string_view, std::string_view value) {
      Result<Prepare> prepared = wire::decode<Prepare>(as_bytes(value));
      CFS_CHECK(prepared.has_value());
      const auto before = seen.find(prepared->txn);
      const runtime::Instant since = before == seen.end() ? now : before->second;
      still.emplace(prepared->txn, since);
      if (prepared->at < late || now - since >= kPreparedAge) waiting.push_back(std::move(*prepared));
      return waiting.size() < 64;
    });
    seen = std::move(still);
    for (Prepare& prepared : waiting)
      runtime::report_outcome("transaction_recovery", co_await resolve(shard, std::move(prepared)).result(),
                              shard);
  }
}

runtime::Task<Result<void>> NamespaceService::resolve(ShardId shard, Prepare prepared) {
  const ResolveReply settled = co_await service_.call_op(prepared.coordinator, Resolve(prepared.txn));
  if (settled.committed) {  // the outbox will bring the commit
    CFS_PROBE(meta_transaction_found_decided, "a participant that waited hears that it is decided");
    co_return Result<void>();
  }
  CFS_PROBE(meta_transaction_given_up, "a participant aborts what its coordinator never decided");
  log::info("meta", "a transaction was not decided; giving up its locks",
            {log::kv("shard", shard), log::kv("transaction", prepared.txn)});
  co_await service_.propose_op(shard, AbortTransaction(prepared.txn));
  co_return Result<void>();
}

}  // namespace claudefs::meta
