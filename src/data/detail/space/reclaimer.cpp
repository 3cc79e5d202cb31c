#include "data/detail/space/reclaimer.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "cluster/ask_shards.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/cold_store.h"
#include "meta/outbox_status.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kReclaimRound = 1s;
// Looking through pinned chunks costs time on every replica, so it is done less often.
constexpr runtime::Duration kWhilePinned = 5s;
constexpr runtime::Duration kSafeFor = 1500ms;
constexpr runtime::Duration kProvedFor = 3s;
constexpr runtime::Duration kFetchedFor = 400ms;    // the leaders of a node begin their rounds together
constexpr int kRoundsOfProof = 3;                   // the first finishes what an earlier proof began
constexpr runtime::Duration kRefreshWait = 1500ms;  // less than a router's timeout
constexpr runtime::Duration kProveEvery = 10min;
constexpr runtime::Duration kCopyProofEvery = 1min;
// A newer safe point costs each idle shard a Raft entry. So it waits this long for each, unless space is
// short.
constexpr runtime::Duration kAdvancePerShard = 60ms;
constexpr u64 kHurryFrom = 75;  // per cent of what a node may hold
constexpr int kBatchesARound = 64;
constexpr std::size_t kReclaimedAStep = 512;

Hlc SafePoints::observe(const Round& round) {
  Hlc least{~u64{0}};
  bool has_all_arrived = candidate_.has_value();
  for (const auto& [shard, status] : round) {
    least = std::min({least, status.clock, status.delivered});
    if (candidate_ && status.delivered < ceilings_.try_emplace(shard, status.clock).first->second)
      has_all_arrived = false;
  }
  if (has_all_arrived) {
    two_ = std::max(two_, *candidate_);
    ceilings_.clear();
  }
  if (has_all_arrived || !candidate_) candidate_ = least;
  if (CFS_MUTANT(data_segment_safe_after_one_message)) two_ = least;
  return least;
}

Task<std::optional<Hlc>> CachedSafePoint::get(Refresh refresh) {
  if (env_.now() < fresh_until_) co_return value_;
  const auto lock = refreshing_.try_lock();
  if (!lock) {
    (void)co_await refreshed_.wait_until(std::max(env_.now(), refresh_began_ + kRefreshWait));
    co_return value_;
  }
  refresh_began_ = env_.now();
  const std::optional<Hlc> fresh = co_await refresh();
  value_ = std::max(value_, fresh);
  fresh_until_ = env_.now() + max_age_;
  refreshed_.notify_all();
  co_return value_;
}

Reclaimer::Reclaimer(Background& background)
    : background_(background),
      fetched_(background.env, kFetchedFor),
      fetched_of_two_(background.env, kFetchedFor),
      computed_(background.env, kSafeFor),
      computed_of_two_(background.env, kProvedFor),
      next_proof_(background.env.now() + kProveEvery),
      next_copy_(background.env.now() + kCopyProofEvery),
      asking_(background.env.executor()) {}

Task<void> Reclaimer::run(ShardId shard) {
  RateMeter& rate = rates_.insert_or_assign(shard, RateMeter(background_.env)).first->second;
  runtime::Instant next{};
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kReclaimRound);
    co_await background_.warm(shard, meta::reads_of_scan(kZeroPrefix, 1));
    if (background_.env.now() >= next && has_old_chunks(shard) && !co_await reclaim_chunks(shard))
      next = background_.env.now() + kWhilePinned;
    co_await remove_segments(shard, rate);
    co_await prepare_for_outage(shard);
  }
}

void Reclaimer::summarize(ShardId shard, StorageSummaryReply& reply) {
  if (const meta::ReadContext* state = background_.state(shard))
    reply.reclaimable_bytes += state->load<IndexTotals>(kTotalsKey).value_or(IndexTotals{}).zero_bytes;
  const auto rate = rates_.find(shard);
  if (rate == rates_.end()) return;
  reply.reclaimed_bytes = rate->second.total();
  reply.reclaim_rate = rate->second.per_second();
}

bool Reclaimer::has_old_chunks(ShardId shard) const {
  const meta::ReadContext* state = background_.state(shard);
  bool old = false;
  if (state != nullptr)
    state->scan(kZeroPrefix, kZeroPrefix, [&](std::string_view key, std::string_view) {
      const std::optional<ZeroEntry> oldest = parse_zero_key(key);
      old = oldest && later(oldest->zero_since, kChunkGrace) < background_.wall();
      return false;
    });
  return old;
}

// Returns false if nothing could go yet.
Task<bool> Reclaimer::reclaim_chunks(ShardId shard) {
  const std::optional<Hlc> safe = co_await fetch({.of_two_messages = false});
  if (!safe) co_return false;
  for (int batch = 0; batch < kBatchesARound; ++batch) {
    ReclaimChunks op;
    op.safe = *safe;
    const auto reply = co_await background_.router.call(shard, op).result();
    if (!reply || !reply->more) co_return batch > 0 || (reply && reply->reclaimed > 0);
  }
  co_return true;
}

// The reads of removable_of().
static void read_dead_segments(const meta::ReadContext& state, Hlc safe, Hlc now) {
  std::size_t found = 0;
  state.scan(kDeadSegmentPrefix, kDeadSegmentPrefix, [&](std::string_view key, std::string_view) {
    const auto id = parse_segment_key(key);
    const auto record = id ? state.load<SegmentRecord>(segment_key(*id)) : std::nullopt;
    if (!record || !removable(state, *record, safe, now)) return true;
    read_segment_rows(state, record->id);
    return ++found < kReclaimedAStep;
  });
}

// The segments that may go if everything up to `safe` has been delivered. The caller first tries the present
// time, which is the best possible answer of the shards, and asks them only if that would free something.
std::vector<SegmentId> Reclaimer::removable_of(ShardId shard, Hlc safe) const {
  std::vector<SegmentId> out;
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) return out;
  state->scan(kDeadSegmentPrefix, kDeadSegmentPrefix, [&](std::string_view key, std::string_view) {
    const auto id = parse_segment_key(key);
    const auto record = id ? state->load<SegmentRecord>(segment_key(*id)) : std::nullopt;
    if (record && removable(*state, *record, safe, background_.wall()) &&
        !background_.cold.keeps_for_backup(background_, *record))
      out.push_back(*id);
    return out.size() < kReclaimedAStep;
  });
  return out;
}

// `rate` is in rates_, whose entries stay.
Task<void> Reclaimer::remove_segments(ShardId shard, RateMeter& rate) {
  for (;;) {
    co_await background_.warm(shard,
                              meta::reads_by(read_dead_segments, background_.wall(), background_.wall()));
    if (removable_of(shard, background_.wall()).empty()) co_return;
    const std::optional<Hlc> safe = co_await fetch({.of_two_messages = true});
    if (!safe) co_return;
    co_await background_.cold.load_backup(&background_, shard);
    co_await background_.warm(shard, meta::reads_by(read_dead_segments, *safe, background_.wall()));
    RemoveSegments op;
    op.safe = *safe;
    op.segments = removable_of(shard, *safe);
    if (op.segments.empty()) co_return;
    const bool more = op.segments.size() == kReclaimedAStep;
    const auto removed = co_await background_.router.call(shard, std::move(op)).result();
    if (!removed) co_return;
    std::vector<HeldShard> shards;
    for (const SegmentRecord& record : removed->records) {
      list_shards(record, shards);
      rate.add(record.length);
      reclaimed_ += record.length;
    }
    const bool none = shards.empty();
    co_await remove_shards(background_.env, background_.nodes, std::move(shards));
    if (!more || none) co_return;
  }
}

// During an outage only data older than the last safe point is freed. So that must be recent even if nothing
// was deleted lately, and all nodes must have it, because the unavailable shard may be shard 0.
Task<void> Reclaimer::prepare_for_outage(ShardId shard) {
  const runtime::Instant now = background_.env.now();
  if (shard == ShardId{0} && now >= next_proof_) {
    // With skewed clocks, a proof ends only in a later call.
    const std::optional<Hlc> safe = co_await compute({.of_two_messages = true});
    const bool is_recent = safe > earlier(background_.wall(), kCopyProofEvery);
    next_proof_ = background_.env.now() + (is_recent ? kProveEvery : kCopyProofEvery / 2);
  } else if (now >= next_copy_) {
    next_copy_ = now + kCopyProofEvery;
    (void)co_await ask_leader({.of_two_messages = true, .cached = true});
  }
}

Task<std::optional<Hlc>> Reclaimer::fetch(FindSafePoint request) {
  CachedSafePoint& cache = request.of_two_messages ? fetched_of_two_ : fetched_;
  const std::optional<Hlc> safe = co_await cache.get([this, request] { return ask_leader(request); });
  co_return std::max(safe, proved_);
}

Task<std::optional<Hlc>> Reclaimer::ask_leader(FindSafePoint request) {
  const auto reply = co_await background_.router.call(ShardId{0}, request).result();
  // During an upgrade shard 0's leader may not know the request.
  if (!reply && reply.error().code == Errc::unsupported) co_return co_await compute(request);
  if (!reply) co_return std::nullopt;
  if (request.of_two_messages) proved_ = std::max(proved_, reply->safe);
  co_return reply->safe;
}

Task<std::optional<Hlc>> Reclaimer::compute(FindSafePoint request) {
  if (request.cached) co_return proved_;
  if (!request.of_two_messages) co_return co_await computed_.get([this] { return ask(); });
  co_return co_await computed_of_two_.get([this] { return prove_two_messages(); });
}

// Asks round after round without a pause. Then dead segments do not wait for the next round of run().
Task<std::optional<Hlc>> Reclaimer::prove_two_messages() {
  for (int round = 0; round < kRoundsOfProof; ++round)
    if (!co_await ask()) break;
  co_return proved_;
}

Task<std::optional<Hlc>> Reclaimer::ask() {
  const auto lock = co_await asking_.lock();
  runtime::Env& env = background_.env;
  if (env.now() >= next_advance_ || background_.any_node_fuller_than(kHurryFrom)) {
    wanted_ = background_.wall();
    next_advance_ = env.now() + kAdvancePerShard * std::min<u16>(background_.router.shard_count(), 256);
  }
  auto replies = co_await cluster::ask_all_shards(env, background_.router, meta::GetOutboxStatus{wanted_});
  if (!replies && replies.error().code == Errc::unsupported)  // a leader of 0.4.0 or earlier
    replies = co_await cluster::ask_all_shards(env, background_.router, meta::OutboxStatus());
  if (!replies || replies->empty()) co_return std::nullopt;
  const Hlc least = points_.observe(*replies);
  proved_ = std::max(proved_.value_or(Hlc{}), points_.of_two_messages());
  co_return least;
}

}  // namespace claudefs::data
