// File content that is kept in the metadata until it is moved to chunks. Writes queue its regions, as they do
// for repacking: docs/architecture/background.md#consolidate. Kinds are on the wire: never renumber.
#pragma once

#include "meta/levels.h"
#include "meta/partial_chunks.h"

namespace claudefs::meta {

// A region with this much inline data is consolidated even while it is being written.
inline constexpr u64 kBusyRegionInlineBytes = 128_KiB;

// Like RepackRegions, but names the old extents by a digest, so that their bytes do not enter the log again.
// A part is skipped if one of its old extents has changed, and its region then stays queued.
struct ConsolidateRegions {
  static constexpr u16 kKind = 0x0420;
  using Reply = RepackRegions::Reply;
  struct Part {
    codec::ChunkHash replaced;         // digest_of_extents()
    std::vector<Extent> replacements;  // they cover exactly the same ranges
    static auto fields(auto& self) { return field_list(self.replaced, self.replacements); }
  };
  struct Item {
    QueuedRegion region;
    bool is_complete = true;  // as in RegionWork
    std::vector<Part> parts;
    static auto fields(auto& self) { return field_list(self.region, self.is_complete, self.parts); }
  };
  std::vector<Item> items;
  Hlc valid_until{};  // as in CommitWrite
  Hlc optional_at{};  // as in RepackRegions
  static auto fields(auto& self) { return field_list(self.items, self.valid_until, self.optional_at); }
};
codec::ChunkHash digest_of_extents(const std::vector<Extent>& extents);

// As next_regions(): those that are unchanged since `idle_before`, or have kBusyRegionInlineBytes.
std::vector<QueuedRegion> next_inline_regions(const ReadContext& state, RegionCursor& cursor,
                                              Hlc idle_before);
// As plan_region(). The work has the inline extents, and the small pieces of chunks that adjoin them.
std::optional<RegionWork> plan_inline_region(const ReadContext& state, const QueuedRegion& region, Hlc now);

// Below kInlineRegionLevel, writes list the whole file instead (ListInline). True if one is listed.
bool has_listed_files(const ReadContext& context);
// Queues the inline regions of listed files, and takes the files off the list. Reads a bounded number of
// extents, and replies with the command that continues.
struct QueueListedFiles {
  static constexpr u16 kKind = 0x0421;
  using Reply = QueueListedFiles;
  InodeId inode{};  // this generation of this file is done up to `offset`
  u64 generation = 0;
  u64 offset = 0;
  static auto fields(auto& self) { return field_list(self.inode, self.generation, self.offset); }
};

}  // namespace claudefs::meta
