// Recovery points: snapshots of a paired volume that show the other site's volume. An agent copies the rows
// of a snapshot there into an image here, and then has the image cut: docs/architecture/recovery-points.md.
// Kinds are on the wire: never renumber.
#pragma once

#include "meta/image_ids.h"
#include "meta/levels.h"
#include "meta/replica.h"
#include "meta/snapshots.h"
#include "meta/steps.h"

namespace claudefs::meta {

// Of the temporary snapshots from which other sites make their points. They last while the volume is paired.
inline constexpr std::string_view kPointSourcePrefix = "site-point-";
inline constexpr std::string_view kRecoveryPointPrefix = "recovery-";

// A point's id is this bit, a number from its volume's counter, and the slot of its image. JSON readers keep
// 53 bits.
inline constexpr SnapshotId kFirstRecoveryPoint{u64{1} << 52};
constexpr bool is_recovery_point(SnapshotId id) { return id.value / kFirstRecoveryPoint.value == 1; }
// Shards store a point as a snapshot of its image.
constexpr SnapshotRef stored_ref(SnapshotRef ref) {
  if (!is_recovery_point(ref.id)) return ref;
  return {image_in_slot(owning_volume(ref.volume), static_cast<u32>(ref.id.value % kImageSlots)), ref.id};
}
// It is in the shard of its owner's root.
inline InodeId image_root(VolumeId image, ShardId shard) {
  return as_directory(InodeId::make(SiteId{0}, shard, u64{1} << 41 | image.value));
}

// --- to shard 0. Commands come from the volume's agent ---

struct RecoveryImage {
  VolumeId id{};
  u64 link = 0;
  std::string progress;  // only the agent reads it
  bool retired = false;  // it changes no more, and is deleted after its last point
  u32 shards_left = 0;   // to finish that deletion
  static auto fields(auto& self) {
    return field_list(self.id, self.link, self.progress, self.retired, self.shards_left);
  }
};

struct SetImage {  // too_big: no slot is free
  static constexpr u16 kKind = 0x02a2;
  using Reply = RecoveryImage;
  VolumeId id{};  // 0: creates one, and retires the link's others
  u64 link = 0;
  std::string progress;
  bool retire = false;
  static auto fields(auto& self) { return field_list(self.id, self.link, self.progress, self.retire); }
};

struct ListImages {  // query
  static constexpr u16 kKind = 0x02a3;
  struct Reply {
    std::vector<RecoveryImage> images;
    static auto fields(auto& self) { return field_list(self.images); }
  };
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};

struct CreateRecoveryPoint {  // as CreateSnapshot. The image must not change until FindSnapshot has the
                              // outcome
  static constexpr u16 kKind = 0x02a4;
  using Reply = Snapshot;
  VolumeId image{};
  std::string name;
  u64 token = 0;
  Time created;
  static auto fields(auto& self) { return field_list(self.image, self.name, self.token, self.created); }
};

// --- what a snapshot has that an older one has not. Queries to any shard; stale: one of them is gone ---

// An image takes all rows of one phase before any of the next. On the wire: never renumber.
enum class RowPhase : u8 { inodes, entries, removals };
enum class ContentChange : u8 { none, windows, all };

struct FragmentRange {  // as in FragmentRecord
  u64 first = 0, end = 0;
  FragmentMap map;
  static auto fields(auto& self) { return field_list(self.first, self.end, self.map); }
};

struct InodeRow {
  Inode inode;
  std::optional<FragmentRange> range;
  bool clears_xattrs = false;
  std::map<std::string, std::string> xattrs;  // the inode comes again if they exceed a page
  ContentChange content = ContentChange::none;
  u64 old_size = 0;
  std::optional<codec::ChunkHash> checksum;  // of a file that is one inline extent
  std::optional<ObjectId> object;
  static auto fields(auto& self) {
    return field_list(self.inode, self.range, self.clears_xattrs, self.xattrs, self.content, self.old_size,
                      self.checksum, self.object);
  }
};

struct DentryRow {
  InodeId directory{};
  u64 cookie = 0;
  std::optional<Dentry> dentry;  // nothing: it is gone
  static auto fields(auto& self) { return field_list(self.directory, self.cookie, self.dentry); }
};

struct RowCursor {
  std::string key, xattr;
  bool end = false;
  static auto fields(auto& self) { return field_list(self.key, self.xattr, self.end); }
};

struct ListChangedRows {  // rows may repeat
  static constexpr u16 kKind = 0x02a7;
  struct Reply {
    std::vector<InodeRow> inodes;
    std::vector<DentryRow> entries;
    std::vector<InodeId> removed;
    RowCursor next;
    static auto fields(auto& self) { return field_list(self.inodes, self.entries, self.removed, self.next); }
  };
  SnapshotRef target;
  SnapshotId base{};  // 0: an empty volume
  RowPhase phase = RowPhase::inodes;
  RowCursor from;
  static auto fields(auto& self) { return field_list(self.target, self.base, self.phase, self.from); }
};

inline constexpr u64 kChangeWindowBytes = 4 << 20;

struct ListChangedWindows {  // of a file; they may repeat
  static constexpr u16 kKind = 0x02a8;
  struct Reply {
    std::vector<u64> offsets;
    std::optional<u64> next;
    static auto fields(auto& self) { return field_list(self.offsets, self.next); }
  };
  SnapshotRef target;
  SnapshotId base{};
  InodeId inode{};
  u64 from = 0;
  static auto fields(auto& self) { return field_list(self.target, self.base, self.inode, self.from); }
};

// --- commands of the agent to any shard. They can be repeated ---

struct MapImageInodes {  // gives each of the other site's inodes an id in this shard, once
  static constexpr u16 kKind = 0x02a5;
  struct Reply {
    std::map<InodeId, InodeId> copies;
    static auto fields(auto& self) { return field_list(self.copies); }
  };
  VolumeId image{};
  std::vector<InodeId> originals;
  static auto fields(auto& self) { return field_list(self.image, self.originals); }
};

// Stores rows as they are, with this site's ids. No reader sees an image, so it need not be a tree in
// between.
struct WriteImage {
  static constexpr u16 kKind = 0x02a6;
  using Reply = Nothing;
  struct Edit {
    InodeId inode{};
    ContentDelta delta;
    std::optional<u64> size;  // a file shrinks only when it has no extents beyond this
    static auto fields(auto& self) { return field_list(self.inode, self.delta, self.size); }
  };
  VolumeId image{};
  std::vector<InodeRow> inodes;
  std::vector<Edit> edits;
  std::vector<DentryRow> entries;
  std::vector<InodeId> removed;  // with the other site's ids
  static auto fields(auto& self) {
    return field_list(self.image, self.inodes, self.edits, self.entries, self.removed);
  }
};

}  // namespace claudefs::meta
