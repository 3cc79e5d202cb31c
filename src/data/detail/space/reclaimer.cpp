#include "data/detail/space/reclaimer.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "cluster/ask_shards.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/cold_store.h"
#include "meta/operations.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kReclaimRound = 1s;
// Looking through pinned chunks costs time on every replica, so it is done less often.
constexpr runtime::Duration kWhilePinned = 5s;
constexpr runtime::Duration kSafeFor = 1500ms;
constexpr runtime::Duration kProvedFor = 3s;
constexpr runtime::Duration kFetchedFor = 400ms;  // the leaders of a node begin their rounds together
constexpr int kRoundsOfProof = 4;                 // the first two finish what an earlier proof began
constexpr int kBatchesARound = 64;
constexpr std::size_t kReclaimedAStep = 512;

void SafePoints::observe(Hlc least, Hlc greatest) {
  if (ceiling_ && least >= *ceiling_) {
    two_ = std::max(two_, *candidate_);
    candidate_.reset();
    ceiling_.reset();
  } else if (candidate_ && !ceiling_) {
    ceiling_ = greatest;
  }
  if (!candidate_) candidate_ = least;
  if (CFS_MUTANT(data_segment_safe_after_one_message,
                 "data: a segment goes although the message that says what lives in it may be under way"))
    two_ = least;
}

Task<void> Reclaimer::run(ShardId shard) {
  RateMeter& rate = rates_.insert_or_assign(shard, RateMeter(background_.env)).first->second;
  runtime::Instant next{};
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kReclaimRound);
    if (background_.env.now() >= next && has_old_chunks(shard) && !co_await reclaim_chunks(shard))
      next = background_.env.now() + kWhilePinned;
    co_await remove_segments(shard, rate);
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

// The segments that may go if everything up to `safe` has been delivered. The caller first tries the present
// time, which is the best possible answer of the shards, and asks them only if that would free something.
std::vector<SegmentId> Reclaimer::removable_of(ShardId shard, Hlc safe) const {
  std::vector<SegmentId> out;
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) return out;
  state->scan(kDeadSegmentPrefix, kDeadSegmentPrefix, [&](std::string_view key, std::string_view) {
    const auto id = parse_segment_key(key);
    const auto record = id ? state->load<SegmentRecord>(segment_key(*id)) : std::nullopt;
    if (record && removable(*record, safe, background_.wall()) &&
        !background_.cold.keeps_for_backup(background_, *record))
      out.push_back(*id);
    return out.size() < kReclaimedAStep;
  });
  return out;
}

// `rate` is in rates_, whose entries stay.
Task<void> Reclaimer::remove_segments(ShardId shard, RateMeter& rate) {
  for (;;) {
    if (removable_of(shard, background_.wall()).empty()) co_return;
    const std::optional<Hlc> safe = co_await fetch({.of_two_messages = true});
    if (!safe) co_return;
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

Task<std::optional<Hlc>> Reclaimer::fetch(FindSafePoint request) {
  const auto lock = co_await fetching_.lock();
  Fetched& known = request.of_two_messages ? fetched_of_two_ : fetched_;
  if (background_.env.now() < known.until) co_return known.safe;
  const auto reply = co_await background_.router.call(ShardId{0}, request).result();
  known.safe = reply ? reply->safe : std::nullopt;
  // During an upgrade shard 0's leader may not know the request.
  if (!reply && reply.error().code == Errc::unsupported) known.safe = co_await compute(request);
  known.until = background_.env.now() + kFetchedFor;
  co_return known.safe;
}

Task<std::optional<Hlc>> Reclaimer::safe_point() {
  const auto lock = co_await asking_.lock();
  if (safe_ && background_.env.now() - asked_at_ < kSafeFor) co_return safe_;
  co_return co_await ask();
}

// Asks round after round without a pause. Then dead segments wait only for the differences between clocks,
// not for the next round of run().
Task<std::optional<Hlc>> Reclaimer::safe_point_of_two() {
  const auto lock = co_await asking_.lock();
  if (proved_at_ && background_.env.now() - *proved_at_ < kProvedFor) co_return points_.of_two_messages();
  for (int round = 0; round < kRoundsOfProof; ++round)
    if (!co_await ask()) co_return std::nullopt;
  proved_at_ = background_.env.now();
  co_return points_.of_two_messages();
}

// Call this with asking_ locked.
Task<std::optional<Hlc>> Reclaimer::ask() {
  safe_.reset();
  asked_at_ = background_.env.now();
  const auto replies =
      co_await cluster::ask_all_shards(background_.env, background_.router, meta::OutboxStatus());
  if (!replies || replies->empty()) co_return std::nullopt;
  Hlc least{~u64{0}}, greatest{};
  for (const auto& [shard, reply] : *replies) {
    least = std::min({least, reply.clock, reply.delivered});
    greatest = std::max(greatest, reply.clock);
  }
  points_.observe(least, greatest);
  safe_ = least;
  co_return safe_;
}

}  // namespace claudefs::data
