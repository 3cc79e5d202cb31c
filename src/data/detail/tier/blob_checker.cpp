#include "data/detail/tier/blob_checker.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/promises.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/tier.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kCheckLook = 2s;
constexpr runtime::Duration kCheckRetry = 20s;
constexpr runtime::Duration kMoveKnownWithin = 1min;  // to all nodes
constexpr std::size_t kSampleRows = 64;               // a sample passes only empty objects
constexpr u64 kSamplesPerBackup = 16;                 // objects, over all shards
constexpr u64 kRoundsForAll = u64{14} * 24;           // as often as flash is scrubbed

// Rounds are counted by the clock, so a new leader goes on where the last one was.
Task<void> BlobChecker::run(ShardId shard) {
  const auto round_now = [this] {
    return static_cast<u64>(background_.env.wall_now().ns / store_.pace.check_round.count());
  };
  u64 done = round_now();
  Progress& progress = progress_[shard] = Progress();
  co_await background_.warm(shard, meta::reads_of_scan(kLostBlobPrefix));
  load_lost(shard);
  std::weak_ptr<objects::ObjectStore> seen = store_.of(background_, shard);
  Hlc seen_at = background_.wall();
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kCheckLook);
    const std::shared_ptr<objects::ObjectStore> objects = store_.of(background_, shard);
    const u64 round = round_now();
    if (objects != seen.lock() && !progress.changed_after) progress.changed_after = seen_at;
    seen = objects;
    seen_at = background_.wall();
    if (objects == nullptr) continue;
    if (progress.samples) co_await sample(shard);
    if (round == done && progress.checked_in.lock() == objects && progress.suspects.empty()) continue;
    const auto due = round == done ? std::nullopt : std::optional(round);
    const Result<void> checked = co_await check(shard, due).result();
    if (runtime::report_outcome("tier_check", checked, shard)) {
      done = round;
      progress.checked_in = objects;
      progress.checked_at = background_.env.now();
      continue;
    }
    co_await background_.env.executor().sleep(kCheckRetry);
  }
}

void BlobChecker::suspect(ShardId shard, BlobId blob) {
  if (Progress& progress = progress_[shard]; !progress.lost.contains(blob)) progress.suspects.insert(blob);
}

std::optional<runtime::Instant> BlobChecker::check_for_backup(ShardId shard, const AskBackupContent& backup) {
  Progress& progress = progress_[shard];
  if (std::exchange(progress.backup, backup.at) != backup.at) {
    progress.checked_at = background_.env.now();  // all shards have passed the moment by now
    if (backup.recheck) progress.checked_in.reset();
    progress.samples =
        background_.env.random().between(1, background_.router.shard_count()) <= kSamplesPerBackup;
  }
  const std::shared_ptr<objects::ObjectStore> objects = store_.of(background_, shard);
  if (objects == nullptr || progress.checked_in.lock() != objects || !progress.suspects.empty())
    return std::nullopt;
  return progress.checked_at;
}

bool BlobChecker::has_lost_objects(ShardId shard) const {
  const meta::ReadContext* state = background_.state(shard);
  const auto progress = progress_.find(shard);
  return state != nullptr && progress != progress_.end() &&
         std::ranges::any_of(progress->second.lost, [state](BlobId blob) {
           return state->load<BlobRecord>(blob_key(blob)).value_or(BlobRecord{}).segments != 0;
         });
}

void BlobChecker::load_lost(ShardId shard) {
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) return;
  state->scan(kLostBlobPrefix, kLostBlobPrefix, [&](std::string_view key, std::string_view) {
    if (const auto id = parse_segment_key(key)) progress_[shard].lost.insert(BlobId{id->value});
    return true;
  });
}

// Requests the next object in turn. In a small cluster that finds a loss within minutes.
Task<void> BlobChecker::sample(ShardId shard) {
  Progress& progress = progress_[shard];
  progress.samples = false;
  const std::string from = blob_key(BlobId{std::exchange(progress.sampled, {}).value + 1});
  co_await background_.warm(shard, meta::reads_of_scan(kBlobPrefix, kSampleRows, from));
  background_.state(shard)->scan(kBlobPrefix, from, [&progress](std::string_view, std::string_view value) {
    const Result<BlobRecord> blob = wire::decode<BlobRecord>(as_bytes(value));
    if (blob && blob->segments != 0) progress.sampled = blob->id;
    return progress.sampled == BlobId{};
  });
  if (progress.sampled == BlobId{}) co_return;
  const Result<void> there =
      co_await check_object(&store_, progress.sampled, std::vector<StoredSegment>()).result();
  if (!there && there.error().code == Errc::corrupt) suspect(shard, progress.sampled);
  if (there && progress.lost.contains(progress.sampled)) progress.suspects.insert(progress.sampled);
}

Task<Result<void>> BlobChecker::mark_lost(ShardId shard, BlobId blob, bool lost) {
  std::set<BlobId>& known = progress_[shard].lost;
  if (!lost && !known.contains(blob)) co_return Result<void>();
  const meta::ReadContext* state = background_.state(shard);
  const MarkBlobLost op{blob, lost};
  if (state != nullptr && meta::level_of(*state) >= 3 && state->get(lost_blob_key(blob)).has_value() != lost)
    co_await background_.router.call(shard, op);
  if (lost)
    known.insert(blob);
  else
    known.erase(blob);
  co_return Result<void>();
}

// The first object from `from` on whose turn it is in this round.
static std::optional<BlobId> next_in_turn(const meta::ReadContext& index, BlobId from, u64 round) {
  for (std::optional<BlobId> blob = next_live_blob(index, from); blob;) {
    const u64 ahead = (round % kRoundsForAll + kRoundsForAll - blob->value % kRoundsForAll) % kRoundsForAll;
    if (ahead == 0) return blob;
    blob = next_live_blob(index, BlobId{blob->value + ahead});
  }
  return std::nullopt;
}

// A binary search, because the index has only forward scans.
static std::optional<BlobRecord> last_live_blob(const meta::ReadContext& index,
                                                const meta::ReadContext& state, BlobId before,
                                                Hlc begun_until) {
  std::optional<BlobRecord> last;
  for (u64 begin = 0, end = before.value; begin < end;) {
    const u64 middle = begin + (end - begin) / 2;
    const std::optional<BlobId> next = next_live_blob(index, BlobId{middle});
    const auto blob = next && next->value < end ? state.load<BlobRecord>(blob_key(*next)) : std::nullopt;
    if (blob && blob->begun <= begun_until) {
      last = blob;
      begin = next->value + 1;
    } else {
      end = middle;
    }
  }
  return last;
}

// The new store may be a copy of the old one, which lacks what was uploaded while and after it was made.
Task<Result<void>> BlobChecker::check_newest(ShardId shard, Hlc changed_after, Hlc changed_by) {
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  for (BlobId before{~u64{0}};;) {
    co_await background_.warm(shard, [before, changed_by](const meta::ReadContext& state) {
      (void)last_live_blob(state, state, before, changed_by);
    });
    if (!queues || queues->state() == nullptr) co_return fail(Errc::unavailable, "the shard has moved away");
    const std::optional<BlobRecord> blob =
        last_live_blob(*queues->rows(), *queues->state(), before, changed_by);
    if (!blob) co_return Result<void>();
    before = blob->id;
    if (progress_[shard].lost.contains(blob->id)) continue;
    const Result<void> there =
        co_await check_object(&store_, blob->id, std::vector<StoredSegment>()).result();
    if (!there && there.error().code != Errc::corrupt) co_return there;
    if (!there) {
      suspect(shard, blob->id);
      progress_[shard].asks_all = true;
    }
    if (!there || blob->begun < changed_after) co_return Result<void>();
  }
}

// An earlier leader may have missed the move to this store, or not have finished its check. That goes from
// the oldest object to the newest, so the last ones from before the move tell.
Task<Result<void>> BlobChecker::check_last_move(ShardId shard) {
  const meta::Tier tier = co_await background_.router.call(ShardId{0}, meta::FindTier());
  const Hlc moved = meta::hlc_after(Hlc{}, tier.since * 1000);
  co_await check_newest(shard, moved, later(moved, kMoveKnownWithin));
  co_return Result<void>();
}

// A store seldom loses one object alone. So after a loss this asks for all objects that flash can replace. It
// begins with the oldest: that finds a store that was emptied, and goes on where another leader has ended.
Task<Result<void>> BlobChecker::check(ShardId shard, std::optional<u64> round) {
  Progress& progress = progress_[shard];
  if (progress.changed_after) {
    co_await check_newest(shard, *progress.changed_after, Hlc{~u64{0}});
    progress.changed_after.reset();
  }
  if (progress.checked_in.lock() != store_.now()) co_await check_last_move(shard);
  const std::set<BlobId> suspects = progress.suspects;
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  bool is_first = true, asks_all = progress.asks_all;
  bool retries_lost = true;  // the operator may have put them back
  for (BlobId from{}; !background_.stopping;) {
    co_await background_.warm(shard, meta::reads_by(next_live_blob, from));
    if (round) co_await background_.warm(shard, meta::reads_by(next_in_turn, from, *round));
    if (!queues || queues->state() == nullptr) co_return fail(Errc::unavailable, "the shard has moved away");
    std::set<BlobId> due;
    if (const auto at = suspects.lower_bound(from); at != suspects.end()) due.insert(*at);
    if (const auto at = progress.lost.lower_bound(from); retries_lost && at != progress.lost.end())
      due.insert(*at);
    if (const auto turn = round ? next_in_turn(*queues->rows(), from, *round) : std::nullopt)
      due.insert(*turn);
    const auto on_flash = next_partition(*queues->rows(), SegmentQueue::object_flash, from.value);
    if (on_flash && (is_first || asks_all)) due.insert(BlobId{*on_flash});
    if (due.empty()) break;
    const BlobId blob = *due.begin();
    from = BlobId{blob.value + 1};
    co_await background_.warm(shard, meta::reads_by(read_blob_rows, blob));
    std::vector<StoredSegment> inside = find_blob_contents(*queues, blob);
    if (inside.empty()) continue;
    const bool replaceable = std::ranges::all_of(
        inside, [](const StoredSegment& one) { return one.record.state == SegmentState::sealed; });
    const bool was_lost = progress.lost.contains(blob);
    is_first = is_first && on_flash != blob.value;
    const bool there = co_await confirm_object(&background_, shard, blob, std::move(inside));
    co_await mark_lost(shard, blob, !there && !replaceable);
    if (was_lost && !there) retries_lost = false;
    if (was_lost || there) continue;
    CFS_PROBE(data_lost_object_found, "a lost object is found before anybody needs it");
    progress.checked_in.reset();  // backups wait for the rest
    asks_all = !CFS_MUTANT(data_one_loss_at_a_time);
  }
  for (const BlobId blob : suspects) progress.suspects.erase(blob);
  progress.asks_all = false;
  co_return Result<void>();
}

}  // namespace claudefs::data
