// Below meta::kInlineRegionLevel a shard lists whole files with inline content. Until the upgrade is finished
// these are rewritten when they are idle, and afterwards their regions are queued.
#include "base/log.h"
#include "data/detail/index/pages.h"
#include "data/detail/reduction/consolidator.h"
#include "data/detail/reduction/repack_plan.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/warming.h"
#include "runtime/periodic.h"

namespace claudefs::data {

using runtime::Task;

constexpr u32 kListedFilesAtOnce = 256;

// Here and below, references belong to the awaiting caller.
Task<bool> Consolidator::round(ShardId shard, ListedFiles& listed) {
  runtime::Env& env = background_.env;
  background_.forget_past(listed.skips);
  co_await background_.warm(shard, meta::reads_by(meta::has_listed_files));
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr || !meta::has_listed_files(*state)) {
    listed.caught_up = env.now();
    co_return false;
  }
  const bool has_queue = meta::level_of(*state) >= meta::kInlineRegionLevel;
  const auto permit = co_await inline_permits_.acquire(env.executor());
  if (has_queue) {
    const Result<meta::QueueListedFiles> next = co_await background_.router.call(shard, listed.next).result();
    listed.next = next.value_or(listed.next);
    co_return runtime::report_outcome("consolidate", next, shard);
  }
  const Result<std::size_t> moved = co_await move_idle_files(shard, listed).result();
  if (moved && *moved < kListedFilesAtOnce / 2) listed.caught_up = env.now();
  co_return runtime::report_outcome("consolidate", moved, shard) &&
      env.now() - listed.caught_up >= kInlineBacklogAfter;
}

Task<Result<std::size_t>> Consolidator::move_idle_files(ShardId shard, ListedFiles& listed) {
  meta::ListInline list;
  list.idle_before = meta::hlc_before(background_.wall(), kConsolidateIdleMilliseconds);
  list.inodes_max = kListedFilesAtOnce + static_cast<u32>(listed.skips.size());
  const meta::ListInlineReply idle = co_await background_.router.call(shard, list);
  std::map<VolumeId, Batch> batches;
  std::map<InodeId, u64> versions;
  u64 bytes = 0;
  for (const InodeId inode : idle.inodes) {
    if (bytes >= kConsolidateBytesAtOnce || listed.skips.contains(inode)) continue;
    // Whether it succeeds or not, do not try again at once.
    listed.skips[inode] = background_.env.now() + kConsolidateRetryAfter;
    const Result<u64> read =
        co_await read_file(inode, kConsolidateBytesAtOnce - bytes, batches, versions).result();
    bytes += read.value_or(0);
    if (!read)
      log::debug("data", "a file's inline content cannot be moved now",
                 {log::kv("inode", inode), log::kv("error", read.error().to_string())});
  }
  Result<std::size_t> moved = versions.size();
  for (auto& [volume, batch] : batches) {
    const auto reply = co_await rewrite(shard, volume, std::move(batch), versions).result();
    if (!reply) moved = fail(reply.error());
    if (!reply) continue;
    for (const InodeId inode : reply->done) listed.skips.erase(inode);
  }
  co_return moved;
}

// Adds the file's inline extents to its volume's batch, and their data version to `versions`.
Task<Result<u64>> Consolidator::read_file(InodeId inode, u64 bytes_max, std::map<VolumeId, Batch>& batches,
                                          std::map<InodeId, u64>& versions) {
  Pages<meta::GetExtents> pages(background_.router, inode.shard(), {inode, 0, meta::kFileSizeMax});
  meta::RegionWork work{{.inode = inode}};
  for (u64 bytes = 0; bytes < bytes_max;) {
    if (!co_await pages.next()) break;
    const meta::Inode& file = pages.page.inode;
    if (versions.try_emplace(inode, file.data_version).first->second != file.data_version)
      co_return fail(Errc::conflict, "written meanwhile");
    work.region.volume = file.volume;
    for (const meta::Extent& extent : pages.page.extents) {
      if (!std::holds_alternative<meta::InlineData>(extent.content)) continue;
      work.extents.push_back(extent);
      bytes += extent.length;
    }
  }
  if (work.extents.empty()) co_return u64{0};
  Batch& batch = batches[work.region.volume];
  co_return co_await add_to_batch(std::move(work), batch).result();
}

Task<Result<meta::RewriteContents::Reply>> Consolidator::rewrite(ShardId shard, VolumeId volume, Batch batch,
                                                                 std::map<InodeId, u64> versions) {
  const StoredChunks stored = co_await store(shard, volume, batch);
  auto chunk = stored.chunks.begin();
  meta::RewriteContents all;
  for (const meta::RegionWork& work : batch.regions) {
    meta::CommitWrite& op = all.rewrites.emplace_back();
    op.inode = work.region.inode;
    for (const std::vector<meta::Extent>& group : group_for_repack(work.extents))
      append_replacements(group, (chunk++)->ref, op.extents);
    op.if_data_version = versions.at(op.inode);
    op.keep_data_version = true;
    op.valid_until = stored.valid_until;
  }
  co_return co_await background_.router.call(shard, std::move(all));
}

}  // namespace claudefs::data
