// The queue of file regions in which writes have left chunks partly dead, and the command that repacks them:
// docs/architecture/background.md#consolidate. Kinds are on the wire: never renumber.
#pragma once

#include <string>
#include <vector>

#include "meta/context.h"
#include "meta/levels.h"
#include "meta/operations.h"
#include "meta/snapshots.h"

namespace claudefs::meta {

// The extents that share a chunk lie within so many bytes of their file, unless they are copies.
inline constexpr u64 kChunkSpan = 1_MiB;

struct QueuedRegion {
  VolumeId volume{};
  SnapshotId snapshot{};  // for whose deletion it waits; 0: none
  InodeId inode{};
  u64 generation = 0;
  u64 number = 0;
  Hlc touched{};
  auto operator<=>(const QueuedRegion&) const = default;
  static auto fields(auto& self) {
    return field_list(self.volume, self.snapshot, self.inode, self.generation, self.number, self.touched);
  }
};

// What is to be done about a queued region.
struct RegionWork {
  QueuedRegion region;
  SnapshotId held_by{};         // if not 0, the region waits for this snapshot instead
  std::vector<Extent> extents;  // those of mostly dead chunks, ascending
  bool is_complete = true;      // false: there are more, so the region stays queued
  static auto fields(auto& self) {
    return field_list(self.region, self.held_by, self.extents, self.is_complete);
  }
};

// Replaces extents by others with the same bytes, and takes their regions off the queue. A region is skipped
// if one of its old extents has changed; other writes to the file do not matter.
struct RepackRegions {
  static constexpr u16 kKind = 0x02e1;
  struct Reply {
    std::vector<QueuedRegion> skipped;
    static auto fields(auto& self) { return field_list(self.skipped); }
  };
  struct Item {
    RegionWork work;
    std::vector<Extent> replacements;  // they cover exactly the ranges of `work.extents`
    static auto fields(auto& self) { return field_list(self.work, self.replacements); }
  };
  std::vector<Item> items;
  Hlc valid_until{};  // as in CommitWrite
  // From level 5: backups could do without the old chunks at this time. 0: the new ones are required.
  Hlc optional_at{};
  static auto fields(auto& self) { return field_list(self.items, self.valid_until, self.optional_at); }
};

// Where a leader's walk through the queue goes on. It starts again at the end.
struct RegionCursor {
  std::string ready, waiting;
};
// The next regions that are unchanged since `idle_before`, or whose snapshot is deleted. Reads a bounded
// number of rows.
std::vector<QueuedRegion> next_regions(const ReadContext& state, RegionCursor& cursor, Hlc idle_before);
// Nothing: the file is not ready for it.
std::optional<RegionWork> plan_region(const ReadContext& state, const QueuedRegion& region, Hlc now);

}  // namespace claudefs::meta
