#include "meta/inline_content.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "codec/naming_key.h"
#include "meta/detail/extents.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/region_queue.h"
#include "meta/history/rows.h"
#include "meta/hlc.h"
#include "meta/image_ids.h"
#include "meta/ops/propose_if_known.h"
#include "meta/required_content.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kListedFilesPerStep = 512;
constexpr u64 kListedRowBytesPerStep = 512_KiB;

// Nothing if they are not the extents that were planned.
Result<std::optional<std::vector<Extent>>> extents_replaced_by(const ReadContext& context, const Inode& file,
                                                               const ConsolidateRegions::Part& part) {
  TRY_ASSIGN(const auto ranges, ranges_covered_by(part.replacements));
  std::vector<Extent> found;
  for (const auto& [begin, end] : ranges)
    scan_extents(context, file, begin, end, [&](Extent extent, std::size_t) {
      const u64 reached = extent.offset + extent.length;
      if (extent.offset >= begin && reached <= end) found.push_back(std::move(extent));
      return reached < end;
    });
  TRY_ASSIGN(const auto covered, ranges_covered_by(found));
  const bool is_unchanged = covered == ranges && (digest_of_extents(found) == part.replaced ||
                                                  CFS_MUTANT(meta_consolidation_overwrites));
  return is_unchanged ? std::optional(std::move(found)) : std::nullopt;
}

// Backups keep what was written under tier=cache. A region has only the time of its last write, so this also
// goes by the file's age.
bool may_be_written_as_cached(const ReadContext& context, const Inode& file, const QueuedRegion& region) {
  const Hlc last_cached = last_cached_at(context, owning_volume(file.volume));
  return last_cached != Hlc{} && (region.touched <= last_cached || file.born <= time_of(last_cached)) &&
         !CFS_MUTANT(backup_consolidation_forgets_cache);
}

// False if a part was skipped. The file's attributes stay as they are.
Result<bool> consolidate_region(ApplyContext& context, const ConsolidateRegions::Item& item,
                                Hlc optional_at) {
  if (item.parts.empty()) return true;
  const std::optional<Inode> file = context.load<Inode>(inode_key(item.region.inode));
  if (!file || !check_free(context, inode_lock(file->id), false)) return false;
  if (may_be_written_as_cached(context, *file, item.region)) optional_at = {};
  Inode content = *file;
  content.extent_generation = item.region.generation;  // it may be staged by another site
  ContentEdit edit(context, content);
  bool did_all = true;
  for (const ConsolidateRegions::Part& part : item.parts) {
    TRY_ASSIGN(const auto replaced, extents_replaced_by(context, content, part));
    did_all &= replaced && edit.repack(*replaced, part.replacements, optional_at);
  }
  CFS_PROBE(meta_region_consolidated, "the inline data of a region becomes chunks");
  edit.finish(false);
  store_inode(context, *file, *file);  // a pinned file's new chunks must stay on flash too
  return did_all;
}

Result<RepackRegions::Reply> apply_consolidate_regions(ApplyContext& context, const ConsolidateRegions& op) {
  if (op.valid_until != Hlc{} && context.hlc() > op.valid_until)
    return fail(Errc::conflict, "the pins of its chunks have expired");
  RepackRegions::Reply reply;
  for (const ConsolidateRegions::Item& item : op.items) {
    TRY_ASSIGN(const bool did_all, consolidate_region(context, item, op.optional_at));
    if (!did_all) reply.skipped.push_back(item.region);
    std::string key = inline_region_key(item.region);
    const std::optional<InlineRegionRecord> row = context.load<InlineRegionRecord>(key);
    if (!did_all || !item.is_complete || !row) continue;
    if (row->touched == item.region.touched || CFS_MUTANT(meta_consolidation_forgets_new_writes))
      context.remove(std::move(key));
  }
  return reply;
}

// Returns the offset at which the budget ended, or nothing at the end of the file.
std::optional<u64> queue_listed_file(ApplyContext& context, const Inode& file, u64 from, u64& row_bytes) {
  std::map<u64, InlineChange> regions;
  std::optional<u64> next;
  scan_extents(context, file, from, file.size, [&](const Extent& extent, std::size_t bytes) {
    if (row_bytes >= kListedRowBytesPerStep) {
      next = extent.offset;
      return false;
    }
    row_bytes += bytes;
    if (std::holds_alternative<InlineData>(extent.content))
      regions[extent.offset / kRegionBytes].added += extent.length;
    return true;
  });
  for (const auto& [number, change] : regions) note_inline_change(context, file, number, change);
  return next;
}

Result<QueueListedFiles> apply_queue_listed_files(ApplyContext& context, const QueueListedFiles& op) {
  u64 row_bytes = 0;
  for (history::KeyValue& row :
       history::read_rows(context, key_of_table(Table::inline_data), kListedFilesPerStep)) {
    const std::optional<Inode> file = context.load<Inode>(inode_key(InodeId{number_in(row.key, 1)}));
    if (file && !CFS_MUTANT(meta_upgrade_forgets_inline_data)) {
      const bool continues = file->id == op.inode && file->extent_generation == op.generation;
      if (const auto next = queue_listed_file(context, *file, continues ? op.offset : 0, row_bytes))
        return QueueListedFiles{file->id, file->extent_generation, *next};
    }
    context.remove(std::move(row.key));
  }
  return QueueListedFiles();
}

}  // namespace

// Replicas compare it, so it must not depend on the encoding of a struct, which may grow.
codec::ChunkHash digest_of_extents(const std::vector<Extent>& extents) {
  Key text(Table::extent);
  for (const Extent& extent : extents) {
    text.be64(extent.offset).be64(extent.length);
    if (const auto* chunk = std::get_if<ChunkRef>(&extent.content))
      text.text("c").text(as_text(chunk->hash.bytes)).be64(chunk->offset_in_chunk);
    else
      text.text("i").text(std::get<InlineData>(extent.content).bytes.text());
  }
  return codec::hash_with({}, as_bytes(text.take()));
}

bool has_listed_files(const ReadContext& context) { return history::is_used(context, Table::inline_data); }

void register_inline_content(OperationTable& table) {
  // The bytes stay the same, so caches stay valid.
  table.command<ConsolidateRegions>(apply_consolidate_regions, claims_nothing,
                                    {.procedure = propose_if_known<ConsolidateRegions, kInlineRegionLevel>});
  table.command<QueueListedFiles>(apply_queue_listed_files, claims_nothing,
                                  {.procedure = propose_if_known<QueueListedFiles, kInlineRegionLevel>});
}

}  // namespace claudefs::meta
