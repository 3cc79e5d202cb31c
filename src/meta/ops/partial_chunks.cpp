#include "meta/partial_chunks.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/extents.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/detail/region_queue.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::meta {
namespace {

// False if it has to be planned again. The file's attributes stay as they are.
Result<bool> replace_extents(ApplyContext& context, const RepackRegions::Item& item, Hlc optional_at) {
  TRY_ASSIGN(const auto ranges, ranges_covered_by(item.work.extents));
  TRY_ASSIGN(const auto replaced, ranges_covered_by(item.replacements));
  if (ranges != replaced) return fail(Errc::invalid_argument, "a repack must keep the ranges of its extents");
  if (ranges.empty()) return true;
  const InodeId id = item.work.region.inode;
  std::optional<Inode> file = context.load<Inode>(inode_key(id));
  if (!file || !check_free(context, inode_lock(id), false)) return false;
  const auto is_unchanged = [&](const Extent& extent) {
    return context.load<Extent>(extent_key(id, file->extent_generation, extent.offset + extent.length)) ==
           extent;
  };
  if (!std::ranges::all_of(item.work.extents, is_unchanged) && !CFS_MUTANT(meta_repack_overwrites))
    return false;
  ContentEdit edit(context, *file);
  if (!edit.repack(item.work.extents, item.replacements, optional_at)) return false;
  CFS_PROBE(meta_region_repacked, "the live parts of mostly dead chunks are rewritten");
  edit.finish(false);
  store_inode(context, *file, *file);  // a pinned file's new chunks must stay on flash too
  return true;
}

// A region that was written again stays queued.
void dequeue_region(ApplyContext& context, const RegionWork& work) {
  const std::optional<HlcRecord> row = context.load<HlcRecord>(region_key(work.region));
  if (!row || row->hlc != work.region.touched) return;
  context.remove(region_key(work.region));
  if (work.held_by == SnapshotId{}) return;
  QueuedRegion waiting = work.region;
  waiting.snapshot = work.held_by;
  context.store(region_key(waiting), *row);
}

Result<RepackRegions::Reply> apply_repack_regions(ApplyContext& context, const RepackRegions& op) {
  if (op.valid_until != Hlc{} && context.hlc() > op.valid_until)
    return fail(Errc::conflict, "the pins of its chunks have expired");
  RepackRegions::Reply reply;
  for (const RepackRegions::Item& item : op.items) {
    TRY_ASSIGN(const bool replaced, replace_extents(context, item, op.optional_at));
    if (!replaced)
      reply.skipped.push_back(item.work.region);
    else if (item.work.is_complete)
      dequeue_region(context, item.work);
  }
  return reply;
}

}  // namespace

void register_partial_chunks(OperationTable& table) {
  // The bytes stay the same, so caches stay valid.
  table.command<RepackRegions>(apply_repack_regions, claims_nothing,
                               {.procedure = propose_if_known<RepackRegions, kRepackLevel>});
}

}  // namespace claudefs::meta
