// Grants range leases, and admits the commits under them: docs/architecture/range-leases.md.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/level.h"
#include "meta/service/lease_keeper.h"
#include "meta/timed_write.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
// Requests for ranges count as changes of this session. They keep other leases away, but not each other.
constexpr SessionId kRangeRequests{~u64{0}};
constexpr runtime::Duration kRangeRecallTimeout = 1500ms;  // less than a router's limit for one attempt
// Appends, and writes of older releases, may follow each other without a gap.
constexpr runtime::Duration kRangeChangesTimeout = 50ms;
constexpr runtime::Duration kRangePollInterval = 2ms;
constexpr runtime::Duration kIdleRangesTimeout = 30s;

}  // namespace

bool LeaseKeeper::is_under_range_lease(const LedShard& led, SessionId session, InodeId inode,
                                       const Buffer& commit) {
  const RangeSet* const held = led.table.ranges().find(inode, session);
  if (held == nullptr) return false;
  const Result<TimedWrite> write = wire::decode<TimedWrite>(commit);
  if (!write || !write->shared || write->appended_from || !write->punch.empty() || !write->then.empty())
    return false;
  return std::ranges::all_of(
      write->extents, [held](const Extent& extent) { return held->covers({extent.offset, extent.length}); });
}

// Returns false if the request is refused.
runtime::Task<Result<bool>> LeaseKeeper::recall_for_range(LedPtr led, SessionId session, InodeId inode,
                                                          ByteRange needed) {
  const LeaseTable& table = led->table;
  const runtime::Instant deadline = env_.now() + kRangeRecallTimeout;
  for (runtime::Instant recalled = env_.now();;) {
    if (led->over) co_return fail(Errc::not_leader, "the shard has another leader");
    co_await check_not_fenced(*led, session);
    if (!led->attached.contains(session) || led->fencing.contains(session)) co_return false;
    if (led->unreclaimed.empty()) {
      for (const SessionId holder : table.holders(inode)) start_recall(led, inode, holder, false);
      if (!CFS_MUTANT(range_leases_overlap))
        for (const SessionId holder : table.ranges().conflicts(inode, session, needed))
          start_recall(led, inode, holder, false);
      const RangeSet* const own = table.ranges().find(inode, session);
      if (own != nullptr && own->size() >= kMaxRangesPerLease) start_recall(led, inode, session, false);
    }
    // All recalls count. Otherwise the first writers would be back before a reader has had its turn.
    if (!led->unreclaimed.empty() || table.is_recalled(inode)) {
      if (!co_await led->changed.wait_until(deadline))
        co_return fail(Errc::unavailable, "another client has not given its lease back yet");
      recalled = env_.now();
      continue;
    }
    if (!table.changed_by_others(inode, kRangeRequests)) co_return true;
    if (env_.now() - recalled > kRangeChangesTimeout) co_return false;
    co_await env_.executor().sleep(kRangePollInterval);
  }
}

runtime::Task<Result<Buffer>> LeaseKeeper::acquire_ranges(cluster::ShardRequest request) {
  const AcquireRanges op = co_await wire::decode<AcquireRanges>(request.body);
  if (op.predicted.size() > kMaxRangesPerRequest || !is_within_a_file(op.needed))
    co_return fail(Errc::too_big, "too many ranges, or one beyond the largest file");
  const SessionId session = request.id.session;
  co_await raft_.read_barrier(request.shard);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader, "the shard has another leader");
  ShardMachine& machine = *service_.machine(request.shard);
  co_await check_volume(machine.reader(), session, std::vector(1, op.inode));
  AcquireRanges::Reply reply;
  if (level_of(machine.reader()) < kRangeLeaseLevel || led->growth.is_full(env_.now()))
    co_return wire::encode(reply);
  const Guard guard(led, kRangeRequests, {op.inode});
  reply.shared = std::ranges::any_of(led->table.in_the_way(op.inode, session, false),
                                     [session](SessionId holder) { return holder != session; });
  const bool is_free = co_await recall_for_range(led, session, op.inode, op.needed);
  if (!is_free) co_return wire::encode(reply);
  // From here to the grant no other task runs.
  co_await check_volume(machine.reader(), session, std::vector(1, op.inode));  // it may be new
  const Buffer attributes =
      co_await machine.query(GetAttributes::kKind, wire::encode(GetAttributes(op.inode)));
  reply.inode = (co_await wire::decode<InodeReply>(attributes)).inode;
  if (reply.inode.type != FileType::regular)
    co_return fail(Errc::invalid_argument, "only regular files have ranges");
  RangeTable& ranges = led->table.ranges();
  reply.term = led->term;
  reply.ranges.push_back(op.needed);
  for (const ByteRange range : op.predicted) {
    if (!is_within_a_file(range) || !ranges.conflicts(op.inode, session, range).empty()) break;
    reply.ranges.push_back(range);
  }
  for (const ByteRange range : reply.ranges) ranges.add(op.inode, session, range, env_.now());
  CFS_PROBE(meta_range_lease_granted, "a client gets a range lease");
  co_return wire::encode(reply);
}

void LeaseKeeper::restore_ranges(LedShard& led, SessionId session, const RangeLease& lease) {
  if (CFS_MUTANT(range_leases_not_reclaimed)) return;
  led.table.ranges().add(lease.inode, session, {}, env_.now());
  for (const ByteRange range : lease.ranges)
    if (is_within_a_file(range)) led.table.ranges().add(lease.inode, session, range, env_.now());
}

// Clients do not say when they close a file.
void LeaseKeeper::recall_idle_ranges(const LedPtr& led) {
  for (const InodeId inode : led->table.ranges().not_extended_since(env_.now() - kIdleRangesTimeout))
    for (const SessionId holder : led->table.ranges().holders(inode))
      start_recall(led, inode, holder, true, true);
}

}  // namespace claudefs::meta
