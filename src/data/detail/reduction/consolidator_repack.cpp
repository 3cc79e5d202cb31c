// The part of the Consolidator that works off the queue of meta/partial_chunks.h.
#include "base/log.h"
#include "data/detail/reduction/consolidator.h"
#include "data/detail/reduction/repack_plan.h"
#include "meta/hlc.h"
#include "meta/warming.h"

namespace claudefs::data {

using runtime::Task;

constexpr std::size_t kRepackExtentsAtOnce = 4096;

static void read_next_regions(const meta::ReadContext& state, meta::RegionCursor cursor, Hlc idle_before) {
  (void)meta::next_regions(state, cursor, idle_before);
}

// `repacking` belongs to the awaiting run().
Task<bool> Consolidator::repack_round(ShardId shard, Repacking& repacking) {
  background_.forget_past(repacking.skips);
  if (const meta::ReadContext* state = background_.state(shard); state != nullptr && repacking.due.empty()) {
    const Hlc idle_before = meta::hlc_before(background_.wall(), kConsolidateIdleMilliseconds);
    co_await background_.warm(shard, meta::reads_by(read_next_regions, repacking.cursor, idle_before));
    std::ranges::copy(meta::next_regions(*state, repacking.cursor, idle_before),
                      std::back_inserter(repacking.due));
  }
  if (repacking.due.empty()) co_return !repacking.cursor.ready.empty();
  const auto permit = co_await permits_.acquire(background_.env.executor());
  const auto skip = [&](const meta::QueuedRegion& region, const Error& why) {
    repacking.skips[{region.inode, region.number}] = background_.env.now() + kConsolidateRetryAfter;
    log::debug("data", "a file's mostly dead chunks stay for now",
               {log::kv("inode", region.inode), log::kv("error", why.to_string())});
  };
  std::map<VolumeId, RepackBatch> batches;
  u64 bytes = 0;
  std::size_t extents = 0;
  std::set<std::pair<InodeId, u64>> neighbours;  // of the regions in the batches; they may share chunks
  for (std::size_t left = repacking.due.size();
       left != 0 && bytes < kConsolidateBytesAtOnce && extents < kRepackExtentsAtOnce; --left) {
    const meta::QueuedRegion region = repacking.due.front();
    repacking.due.pop_front();
    if (repacking.skips.contains({region.inode, region.number})) continue;
    if (neighbours.contains({region.inode, region.number})) {
      repacking.due.push_back(region);
      continue;
    }
    co_await background_.env.executor().yield();
    co_await background_.warm(shard, meta::reads_by(meta::plan_region, region, background_.wall()));
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr || background_.stopping) co_return false;
    std::optional<meta::RegionWork> work = meta::plan_region(*state, region, background_.wall());
    if (!work) continue;
    extents += work->extents.size();
    if (!work->extents.empty())
      for (const u64 number : {region.number - 1, region.number, region.number + 1})
        neighbours.emplace(region.inode, number);
    const Result<u64> read = co_await read_region(std::move(*work), batches[region.volume]).result();
    if (!read) {  // it may have waited long, and inline content needs its turn
      skip(region, read.error());
      break;
    }
    bytes += *read;
  }
  bool failed = false;
  for (auto& [volume, batch] : batches) {
    std::vector<meta::QueuedRegion> regions;
    for (const meta::RepackRegions::Item& item : batch.command.items) regions.push_back(item.work.region);
    if (regions.empty()) continue;
    const Result<meta::RepackRegions::Reply> reply =
        co_await repack(shard, volume, std::move(batch)).result();
    failed |= !reply;
    const Error why = reply ? Error{Errc::conflict, "written meanwhile"} : reply.error();
    for (const meta::QueuedRegion& region : reply ? reply->skipped : regions) skip(region, why);
  }
  co_return !failed && (!repacking.due.empty() || !repacking.cursor.ready.empty());
}

// Adds the region to `batch`, which belongs to the awaiting repack_round(). Returns its bytes.
Task<Result<u64>> Consolidator::read_region(meta::RegionWork work, RepackBatch& batch) {
  std::vector<Buffer> chunks;
  u64 bytes = 0;
  for (std::vector<meta::Extent>& group : group_for_repack(work.extents)) {
    chunks.push_back(co_await read_run(work.region.volume, std::move(group)));
    bytes += chunks.back().size();
  }
  std::ranges::move(chunks, std::back_inserter(batch.chunks));
  batch.command.items.push_back({std::move(work), {}});
  co_return bytes;
}

Task<Result<meta::RepackRegions::Reply>> Consolidator::repack(ShardId shard, VolumeId volume,
                                                              RepackBatch batch) {
  if (!batch.chunks.empty()) {
    u64 bytes = 0;
    for (const Buffer& chunk : batch.chunks) bytes += chunk.size();
    co_await background_.throttle.pay(2 * bytes);
    const StoredChunks stored = co_await store(shard, volume, std::move(batch.chunks));
    batch.command.valid_until = stored.valid_until;
    auto chunk = stored.chunks.begin();
    for (meta::RepackRegions::Item& item : batch.command.items)
      for (const std::vector<meta::Extent>& group : group_for_repack(item.work.extents))
        append_replacements(group, (chunk++)->ref, item.replacements);
  }
  co_return co_await background_.router.call(shard, std::move(batch.command));
}

}  // namespace claudefs::data
