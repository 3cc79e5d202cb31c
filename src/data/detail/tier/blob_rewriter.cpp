#include "data/detail/tier/blob_rewriter.h"

#include <algorithm>

#include "data/detail/background/segment_reads.h"
#include "data/detail/tier/blob_contents.h"
#include "data/detail/tier/blob_format.h"
#include "data/restore.h"
#include "meta/hlc.h"
#include "meta/restore.h"
#include "runtime/periodic.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr double kMonthsToPay = 3;
constexpr int kRewriteLooks = 8;  // while an object becomes old enough
constexpr std::size_t kObjectsPerRound = 512;

// With more than half alive, more would be written than is freed.
static bool is_mostly_dead(const BlobUse& use) { return 2 * use.live + kBlobHeadBytes <= use.length; }

bool pays_to_rewrite(const BlobUse& use, const meta::Tier& tier) {
  // Before its least time is over the old object costs the same, whether it is there or not.
  if (!is_mostly_dead(use) || use.age < std::chrono::days(tier.least_days)) return false;
  const auto times = [](u64 price, u64 count, double each) {
    return static_cast<double>(price) * static_cast<double>(count) / each;
  };
  const double saved = kMonthsToPay * times(tier.prices.stored, use.length - use.live, 1e9);
  const double cost = times(tier.prices.puts, 1, 1000) +
                      times(tier.prices.gets, 1 + use.away_segments, 1000) +
                      times(tier.prices.read, use.away, 1e9);
  return saved >= cost;
}

static BlobUse use_of(const BlobRecord& blob, const std::vector<StoredSegment>& inside, Hlc now) {
  BlobUse out;
  out.length = blob.length;
  out.age = std::chrono::milliseconds((std::max(now, blob.begun).value - blob.begun.value) >>
                                      meta::kHlcCounterBits);
  for (const StoredSegment& one : inside) {
    out.live += one.place.length;
    if (one.record.state != SegmentState::away) continue;
    out.away += one.place.length;
    ++out.away_segments;
  }
  return out;
}

Task<void> BlobRewriter::run(ShardId shard) {
  co_await background_.warm(shard, meta::reads_by(meta::count_of, kObjectCounter));
  // An arbitrary start, so that frequent changes of the leader starve no part of a large table.
  const u64 objects =
      background_.state(shard) ? meta::count_of(*background_.state(shard), kObjectCounter) : 0;
  BlobId cursor{
      make_segment_id(SiteId{0}, shard, static_cast<u64>(background_.env.now().ns) % (objects + 1)).value};
  while (!background_.stopping) {
    co_await background_.env.executor().sleep(
        std::min(store_.pace.rewrite_after / kRewriteLooks, store_.pace.check_round));
    // While room is short, new content needs all that the store takes.
    if (store_.of(background_, shard) == nullptr || uploader_.lags(shard)) continue;
    runtime::report_outcome("tier_rewrite", co_await rewrite(shard, &cursor).result(), shard);
  }
}

// The next objects from the cursor on. They wrap around, so a small table is seen whole in each round.
static std::set<BlobId> next_objects(const meta::ReadContext& index, BlobId& cursor) {
  std::set<BlobId> out;
  while (out.size() < kObjectsPerRound) {
    std::optional<BlobId> next = next_live_blob(index, cursor);
    if (!next) next = next_live_blob(index, BlobId{});
    if (!next || !out.insert(*next).second) break;
    cursor = BlobId{next->value + 1};
  }
  return out;
}

static void read_next_objects(const meta::ReadContext& state, BlobId cursor) {
  (void)next_objects(state, cursor);
}

Task<Result<void>> BlobRewriter::rewrite(ShardId shard, BlobId* cursor) {
  co_await background_.warm(shard, meta::reads_by(read_next_objects, *cursor));
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  if (!queues || queues->state() == nullptr) co_return Result<void>();
  std::optional<meta::Tier> tier;
  std::vector<Uploader::Batch> batches(1);
  for (const BlobId id : next_objects(*queues->rows(), *cursor)) {
    co_await background_.env.executor().sleep(1ms);
    co_await background_.warm(shard, meta::reads_by(read_blob_rows, id));
    if (queues->state() == nullptr || background_.stopping) break;
    std::vector<StoredSegment> inside = find_blob_contents(*queues, id);
    const auto blob = inside.empty() ? std::nullopt : queues->state()->load<BlobRecord>(blob_key(id));
    if (!blob) continue;
    const BlobUse use = use_of(*blob, inside, background_.wall());
    if (use.age < store_.pace.rewrite_after || !is_mostly_dead(use)) continue;
    if (!tier) tier = co_await background_.router.call(ShardId{0}, meta::FindTier());
    if (!pays_to_rewrite(use, *tier)) continue;
    u64 bytes = 0;
    for (const StoredSegment& one : inside) bytes += one.record.length;
    if (!batches.back().has_room_for(inside.size(), bytes)) batches.emplace_back();
    batches.back().replaces.push_back(id);
    for (StoredSegment& one : inside) batches.back().segments.push_back(std::move(one.record));
  }
  for (Uploader::Batch& batch : batches)
    if (!batch.segments.empty() && !background_.stopping) co_await uploader_.store(shard, std::move(batch));
  co_return Result<void>();
}

}  // namespace claudefs::data
