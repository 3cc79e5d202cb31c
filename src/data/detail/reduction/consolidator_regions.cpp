// The part of the Consolidator that works off the queues of meta/inline_content.h and meta/partial_chunks.h.
#include "base/log.h"
#include "data/detail/reduction/consolidator.h"
#include "data/detail/reduction/repack_plan.h"
#include "data/detail/tier/rewritten_content.h"
#include "meta/hlc.h"
#include "meta/warming.h"
#include "runtime/periodic.h"

namespace claudefs::data {

using runtime::Task;

constexpr std::size_t kRepackExtentsAtOnce = 4096;

static meta::RepackRegions repack_command(std::vector<meta::RegionWork> regions, const StoredChunks& stored,
                                          Hlc optional_at) {
  meta::RepackRegions out{.valid_until = stored.valid_until, .optional_at = optional_at};
  auto chunk = stored.chunks.begin();
  for (meta::RegionWork& work : regions) {
    meta::RepackRegions::Item& item = out.items.emplace_back(std::move(work));
    for (const std::vector<meta::Extent>& group : group_for_repack(item.work.extents))
      append_replacements(group, (chunk++)->ref, item.replacements);
  }
  return out;
}

// Each chunk is a part, so that a page that is written again holds up nothing else.
static meta::ConsolidateRegions consolidate_command(const std::vector<meta::RegionWork>& regions,
                                                    const StoredChunks& stored, Hlc optional_at) {
  meta::ConsolidateRegions out{.valid_until = stored.valid_until, .optional_at = optional_at};
  auto chunk = stored.chunks.begin();
  for (const meta::RegionWork& work : regions) {
    meta::ConsolidateRegions::Item& item = out.items.emplace_back(work.region, work.is_complete);
    for (const std::vector<meta::Extent>& group : group_for_repack(work.extents))
      append_replacements(group, (chunk++)->ref,
                          item.parts.emplace_back(meta::digest_of_extents(group)).replacements);
  }
  return out;
}

// Here and below, `walk` belongs to the awaiting run_walk().
Task<bool> Consolidator::round(ShardId shard, Walk& walk) {
  background_.forget_past(walk.skips);
  if (walk.due.empty()) co_await find_due(shard, walk);
  bool hurries = !walk.cursor.ready.empty() &&
                 (!walk.is_inline || background_.env.now() - walk.began >= kInlineBacklogAfter);
  if (walk.due.empty()) co_return hurries;
  runtime::SharedSemaphore& permits = walk.is_inline ? inline_permits_ : repack_permits_;
  const auto permit = co_await permits.acquire(background_.env.executor());
  std::map<VolumeId, Batch> batches = co_await read_due(shard, walk);
  bool failed = false;
  // Each volume separately, so that trouble with one does not hinder the others.
  for (auto& [volume, batch] : batches) {
    std::vector<meta::QueuedRegion> regions;
    for (const meta::RegionWork& work : batch.regions) {
      regions.push_back(work.region);
      hurries |= walk.is_inline && !work.is_complete;
    }
    if (regions.empty()) continue;
    const Result<meta::RepackRegions::Reply> reply =
        co_await replace(shard, volume, std::move(batch), walk.is_inline).result();
    failed |= !reply;
    if (walk.is_inline && runtime::report_outcome("consolidate", reply, shard)) continue;
    const Error why = reply ? Error{Errc::conflict, "written meanwhile"} : reply.error();
    for (const meta::QueuedRegion& region : reply ? reply->skipped : regions) skip(walk, region, why);
  }
  co_return !failed && (hurries || !walk.due.empty());
}

// Looks into the state and does not ask the leader, though it is here: that would keep the shard's Raft group
// awake.
Task<void> Consolidator::find_due(ShardId shard, Walk& walk) {
  if (walk.cursor.ready.empty()) walk.began = background_.env.now();
  if (background_.state(shard) == nullptr) co_return;
  const auto next = walk.is_inline ? meta::next_inline_regions : meta::next_regions;
  const Hlc idle_before = meta::hlc_before(background_.wall(), kConsolidateIdleMilliseconds);
  meta::ShardMachine::Reads reads = [next, from = walk.cursor, idle_before](const meta::ReadContext& state) {
    meta::RegionCursor cursor = from;
    (void)next(state, cursor, idle_before);
  };
  co_await background_.warm(shard, std::move(reads));
  if (const meta::ReadContext* state = background_.state(shard))
    std::ranges::copy(next(*state, walk.cursor, idle_before), std::back_inserter(walk.due));
}

Task<std::map<VolumeId, Consolidator::Batch>> Consolidator::read_due(ShardId shard, Walk& walk) {
  const auto plan = walk.is_inline ? meta::plan_inline_region : meta::plan_region;
  std::map<VolumeId, Batch> batches;
  u64 bytes = 0;
  std::size_t extents = 0;
  std::set<std::pair<InodeId, u64>> neighbours;  // of the regions in the batches; they may share chunks
  for (std::size_t left = walk.due.size();
       left != 0 && bytes < kConsolidateBytesAtOnce && extents < kRepackExtentsAtOnce; --left) {
    const meta::QueuedRegion region = walk.due.front();
    walk.due.pop_front();
    if (walk.skips.contains({region.inode, region.number})) continue;
    if (neighbours.contains({region.inode, region.number})) {
      walk.due.push_back(region);
      continue;
    }
    co_await background_.env.executor().yield();
    co_await background_.warm(shard, meta::reads_by(plan, region, background_.wall()));
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr || background_.stopping) {
      walk.due.clear();
      co_return std::map<VolumeId, Batch>();
    }
    std::optional<meta::RegionWork> work = plan(*state, region, background_.wall());
    if (!work) continue;
    extents += work->extents.size();
    if (!walk.is_inline && !work->extents.empty())
      for (const u64 number : {region.number - 1, region.number, region.number + 1})
        neighbours.emplace(region.inode, number);
    const Result<u64> read = co_await add_to_batch(std::move(*work), batches[region.volume]).result();
    if (!read) {  // it may have waited long, and the batches get old
      skip(walk, region, read.error());
      break;
    }
    bytes += *read;
    walk.is_busy |= walk.is_inline && *read >= meta::kBusyRegionInlineBytes;
  }
  co_return batches;
}

// Inline content is not throttled, because writers would outrun it.
Task<Result<meta::RepackRegions::Reply>> Consolidator::replace(ShardId shard, VolumeId volume, Batch batch,
                                                               bool is_inline) {
  if (!is_inline && batch.bytes != 0) co_await background_.throttle.pay(2 * batch.bytes);
  const StoredChunks stored = co_await store(shard, volume, batch);
  const Hlc optional_at = co_await confirm_optional(&background_, shard, volume, &batch.regions);
  if (is_inline)
    co_return co_await background_.router.call(shard,
                                               consolidate_command(batch.regions, stored, optional_at));
  co_return co_await background_.router.call(shard,
                                             repack_command(std::move(batch.regions), stored, optional_at));
}

void Consolidator::skip(Walk& walk, const meta::QueuedRegion& region, const Error& why) {
  walk.skips[{region.inode, region.number}] = background_.env.now() + kConsolidateRetryAfter;
  log::debug("data", "a region of a file is not rewritten for now",
             {log::kv("inode", region.inode), log::kv("error", why.to_string())});
}

}  // namespace claudefs::data
