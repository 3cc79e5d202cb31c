#include "meta/detail/region_queue.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/mutant.h"
#include "meta/detail/extents.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/volumes.h"
#include "meta/history/versions.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/replica/tracker.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kReadyRowsPerStep = 256;
constexpr std::size_t kWaitingSeeksPerStep = 16;
constexpr std::size_t kWindowExtentsMax = 65536;
constexpr std::size_t kRepackedExtentsMax = 4096;  // of a region in one command
constexpr u64 kConsolidatedBytesMax = 4_MiB;       // likewise
constexpr u64 kSmallPiece = 4_KiB;                 // of a chunk; worth joining to inline data
constexpr u64 kOrphanPurgedWithin = 120'000;       // milliseconds; else somebody keeps it open

Key region_section(bool waits) {
  Key key(Table::partial_chunks);
  key.text(waits ? "s" : "r");
  return key;
}
Key inline_section() {
  Key key(Table::partial_chunks);
  key.text("i");
  return key;
}
std::string key_in_section(Key section, const QueuedRegion& region) {
  return section.be64(region.volume.value)
      .be64(region.snapshot.value)
      .be64(region.inode.value)
      .be64(region.generation)
      .be64(region.number)
      .take();
}
std::string region_prefix(VolumeId volume, SnapshotId snapshot) {
  return region_section(snapshot != SnapshotId{}).be64(volume.value).be64(snapshot.value).take();
}

// The rows of all sections begin with the time of the write.
QueuedRegion region_of_row(const history::KeyValue& row) {
  return {VolumeId{static_cast<u32>(number_in(row.key, 2))},
          SnapshotId{number_in(row.key, 10)},
          InodeId{number_in(row.key, 18)},
          number_in(row.key, 26),
          number_in(row.key, 34),
          history::decode_row<HlcRecord>(row.value).hlc};
}

// Moves `cursor` behind the page, or back to the beginning after the last one.
std::vector<history::KeyValue> read_queue_page(const ReadContext& state, const std::string& prefix,
                                               std::string& cursor) {
  std::vector<history::KeyValue> rows = history::read_rows(state, prefix, kReadyRowsPerStep, cursor);
  cursor = rows.size() < kReadyRowsPerStep ? "" : rows.back().key + '\0';
  return rows;
}
std::vector<QueuedRegion> read_regions(const ReadContext& state, const std::string& prefix,
                                       std::string& cursor) {
  std::vector<QueuedRegion> out;
  for (const history::KeyValue& row : read_queue_page(state, prefix, cursor))
    out.push_back(region_of_row(row));
  return out;
}

// Regions that wait for an existing snapshot cost one seek together.
std::vector<QueuedRegion> next_released_regions(const ReadContext& state, std::string& cursor) {
  for (std::size_t seek = 0; seek < kWaitingSeeksPerStep; ++seek) {
    const auto row = history::first_row(state, region_section(true).take(), cursor);
    if (!row) {
      cursor.clear();
      break;
    }
    const QueuedRegion first = region_of_row(*row);
    const SnapshotRef ref{first.volume, first.snapshot};
    std::vector<QueuedRegion> out;
    if (!state.get(history::row_key(history::Section::cut, ref)) || is_deleted(state, ref.volume))
      out = read_regions(state, region_prefix(ref.volume, ref.id), cursor);
    if (out.size() < kReadyRowsPerStep) cursor = region_prefix(ref.volume, SnapshotId{ref.id.value + 1});
    if (!out.empty()) return out;
  }
  return {};
}

// The newest snapshot from before the writes that has the file. Later snapshots do not count, or a volume
// with a schedule would never be repacked.
SnapshotId snapshot_before(const ReadContext& state, const QueuedRegion& region) {
  const SnapshotId latest = region.snapshot == SnapshotId{} ? history::kLive : region.snapshot;
  const SnapshotRef ref{region.volume, history::newest_cut_through(state, {region.volume, latest})};
  if (ref.id == SnapshotId{}) return {};
  const std::string row = extent_key(region.inode, region.generation, 0);
  return history::newest_reader(state, ref, row) == SnapshotId{} ? SnapshotId{} : ref.id;
}

// Takes out the chunks that the snapshot keeps, since their rewrite would only add data. If the snapshot
// cannot tell, that is all of them. Returns how many extents it took.
std::size_t omit_chunks_of_snapshot(const ReadContext& state, SnapshotId snapshot, RegionWork& work) {
  const Result<history::View> view = history::View::open(state, {work.region.volume, snapshot});
  const std::optional<Inode> file = view ? view->load<Inode>(inode_key(work.region.inode)) : std::nullopt;
  if (!file) return std::exchange(work.extents, {}).size();
  const u64 begin = work.extents.front().offset,
            end = work.extents.back().offset + work.extents.back().length;
  std::set<codec::ChunkHash> kept;
  std::size_t rows = 0;
  scan_extents(*view, *file, begin, file->size, [&](const Extent& extent, std::size_t) {
    if (const auto* chunk = std::get_if<ChunkRef>(&extent.content)) kept.insert(chunk->hash);
    return extent.offset < end && ++rows < kWindowExtentsMax;
  });
  return std::erase_if(work.extents, [&](const Extent& extent) {
    return kept.contains(std::get<ChunkRef>(extent.content).hash);
  });
}

// A chunk that lost bytes in the region may have the rest next to it. So this judges the chunks within one
// span of the region, by their extents within two.
void find_mostly_dead(const ReadContext& state, const Inode& file, RegionWork& work) {
  const u64 begin = work.region.number * kRegionBytes, end = begin + kRegionBytes;
  std::vector<Extent> partial;
  std::map<codec::ChunkHash, u64> live;
  std::set<codec::ChunkHash> near;
  std::size_t rows = 0;
  scan_extents(state, file, begin - std::min(begin, 2 * kChunkSpan), file.size,
               [&](Extent extent, std::size_t) {
                 if (extent.offset >= end + 2 * kChunkSpan) return false;
                 if (const auto* chunk = std::get_if<ChunkRef>(&extent.content)) {
                   live[chunk->hash] += extent.length;
                   if (extent.offset + extent.length + kChunkSpan > begin && extent.offset < end + kChunkSpan)
                     near.insert(chunk->hash);
                   if (!is_mostly_live(extent.length, chunk->chunk_length))
                     partial.push_back(std::move(extent));
                 }
                 return ++rows < kWindowExtentsMax;
               });
  for (Extent& extent : partial) {
    const ChunkRef& chunk = std::get<ChunkRef>(extent.content);
    if (!near.contains(chunk.hash) || is_mostly_live(live.at(chunk.hash), chunk.chunk_length)) continue;
    work.is_complete = work.extents.size() < kRepackedExtentsMax;
    if (!work.is_complete) break;
    work.extents.push_back(std::move(extent));
  }
}

// Also takes small pieces of chunks that adjoin it, so that a slow log does not keep an extent for each
// record.
void find_inline_data(const ReadContext& state, const Inode& content, RegionWork& work) {
  const u64 begin = work.region.number * kRegionBytes;
  std::optional<Extent> piece;  // the one before, if it is small and not taken
  u64 bytes = 0;
  const auto ends_at = [](const Extent& left, u64 offset) { return left.offset + left.length == offset; };
  scan_extents(state, content, begin, content.size, [&](Extent extent, std::size_t) {
    if (extent.offset < begin) return true;
    if (extent.offset >= begin + kRegionBytes) return false;
    const bool is_inline = std::holds_alternative<InlineData>(extent.content);
    const bool follows_inline = !work.extents.empty() && ends_at(work.extents.back(), extent.offset) &&
                                std::holds_alternative<InlineData>(work.extents.back().content);
    if (!is_inline && (extent.length >= kSmallPiece || !follows_inline)) {
      piece = extent.length < kSmallPiece ? std::optional(std::move(extent)) : std::nullopt;
      return true;
    }
    work.is_complete = work.extents.size() < kRepackedExtentsMax && bytes < kConsolidatedBytesMax;
    if (!work.is_complete) return false;
    if (piece && ends_at(*piece, extent.offset)) work.extents.push_back(std::move(*piece));
    piece.reset();
    bytes += extent.length;
    work.extents.push_back(std::move(extent));
    return true;
  });
}

// Content from another site is staged in a generation of its own, which may yet become the file's.
bool has_staged_content(const ReadContext& state, const Inode& file) {
  return state.get(replica::key_of(file.volume, replica::Section::staging).be64(file.id.value).take())
      .has_value();
}

std::optional<OrphanRecord> recent_orphan(const ReadContext& state, InodeId file, Hlc now) {
  const std::optional<OrphanRecord> orphan = state.load<OrphanRecord>(orphan_key(file));
  return orphan && orphan->since > hlc_before(now, kOrphanPurgedWithin) ? orphan : std::nullopt;
}

}  // namespace

std::string region_key(const QueuedRegion& region) {
  return key_in_section(region_section(region.snapshot != SnapshotId{}), region);
}

void queue_region(ApplyContext& context, const Inode& file, u64 number) {
  if (level_of(context) < kRepackLevel) return;
  context.store(region_key({file.volume, {}, file.id, file.extent_generation, number}),
                HlcRecord{context.hlc()});
}

std::vector<QueuedRegion> next_regions(const ReadContext& state, RegionCursor& cursor, Hlc idle_before) {
  if (!history::is_used(state, Table::partial_chunks)) return {};
  std::vector<QueuedRegion> out = read_regions(state, region_section(false).take(), cursor.ready);
  std::erase_if(out, [&](const QueuedRegion& region) { return region.touched >= idle_before; });
  std::ranges::copy(next_released_regions(state, cursor.waiting), std::back_inserter(out));
  return out;
}

std::optional<RegionWork> plan_region(const ReadContext& state, const QueuedRegion& region, Hlc now) {
  RegionWork work{region};
  const std::optional<Inode> file = state.load<Inode>(inode_key(region.inode));
  if (!file || is_deleted(state, region.volume)) return work;
  if (file->extent_generation != region.generation)
    return has_staged_content(state, *file) ? std::nullopt : std::optional(work);
  if (recent_orphan(state, file->id, now)) return std::nullopt;
  if (state.get(history::stub_key(file->id))) return std::nullopt;  // it does not have all extents yet
  find_mostly_dead(state, *file, work);
  if (work.extents.empty()) return work;
  const SnapshotId snapshot = snapshot_before(state, region);
  if (snapshot == SnapshotId{} || omit_chunks_of_snapshot(state, snapshot, work) == 0) return work;
  if (work.extents.empty()) return RegionWork{region, snapshot};
  work.is_complete = false;  // the next round makes the rest wait for the snapshot
  return work;
}

std::string inline_region_key(const QueuedRegion& region) { return key_in_section(inline_section(), region); }

void note_inline_change(ApplyContext& context, const Inode& file, u64 number, InlineChange change) {
  std::string key = inline_region_key({file.volume, {}, file.id, file.extent_generation, number});
  const std::optional<InlineRegionRecord> before = context.load<InlineRegionRecord>(key);
  if (!before && change.added == 0) return;
  InlineRegionRecord row = before.value_or(InlineRegionRecord());
  if (change.added != 0) row.touched = context.hlc();
  row.bytes = std::max(row.bytes + change.added, change.removed) - change.removed;
  context.store(std::move(key), row);
}

std::vector<QueuedRegion> next_inline_regions(const ReadContext& state, RegionCursor& cursor,
                                              Hlc idle_before) {
  std::vector<QueuedRegion> out;
  if (cursor.ready.empty() && !history::is_used(state, Table::partial_chunks)) return out;
  for (const history::KeyValue& row : read_queue_page(state, inline_section().take(), cursor.ready)) {
    const auto record = history::decode_row<InlineRegionRecord>(row.value);
    const bool is_large =
        record.bytes >= kBusyRegionInlineBytes && !CFS_MUTANT(meta_busy_region_stays_inline);
    if (is_large || record.touched < idle_before) out.push_back(region_of_row(row));
  }
  return out;
}

// It waits for no snapshot, which keeps its own copy of the rows that change.
std::optional<RegionWork> plan_inline_region(const ReadContext& state, const QueuedRegion& region, Hlc now) {
  RegionWork work{region};
  std::optional<Inode> content = state.load<Inode>(inode_key(region.inode));
  if (!content || is_deleted(state, region.volume)) return work;
  if (content->extent_generation != region.generation) {
    if (!has_staged_content(state, *content)) return work;
    content->extent_generation = region.generation;
    content->size = kFileSizeMax;
  }
  // A program may go on writing to a file that it has unlinked.
  const std::optional<OrphanRecord> orphan = recent_orphan(state, region.inode, now);
  if (orphan && (!orphan->was_open || content->allocated_bytes < kBusyRegionInlineBytes)) return std::nullopt;
  if (state.get(history::stub_key(region.inode))) return std::nullopt;
  find_inline_data(state, *content, work);
  return work;
}

}  // namespace claudefs::meta
