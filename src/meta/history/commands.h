// Requests about snapshots and clones that only nodes send: docs/architecture/snapshots.md.
#pragma once

#include "meta/detail/parts.h"
#include "meta/snapshots.h"

namespace claudefs::meta {

// --- from the coordinator to every shard, in this order ---

struct FlushClients {
  static constexpr u16 kKind = 0x0030;
  struct Reply {
    std::string waiting_for;  // a client that has not flushed yet; empty: all have
    static auto fields(auto& self) { return field_list(self.waiting_for); }
  };
  SnapshotRef ref;
  static auto fields(auto& self) { return field_list(self.ref); }
};
struct FreezeVolume {
  static constexpr u16 kKind = 0x0031;
  using Reply = Nothing;
  SnapshotRef ref;
  static auto fields(auto& self) { return field_list(self.ref); }
};
struct CutSnapshot {
  static constexpr u16 kKind = 0x0032;
  using Reply = Nothing;
  SnapshotRef ref;
  static auto fields(auto& self) { return field_list(self.ref); }
};
struct ThawVolume {  // stale: the freeze has timed out, so the snapshot is not consistent
  static constexpr u16 kKind = 0x0033;
  using Reply = Nothing;
  SnapshotRef ref;
  bool timed_out = false;  // proposed by the shard's own leader
  static auto fields(auto& self) { return field_list(self.ref, self.timed_out); }
};
struct ResumeClients {  // stale: clients may have buffered writes since FlushClients
  static constexpr u16 kKind = 0x0034;
  using Reply = Nothing;
  SnapshotRef ref;
  bool abort = false;
  static auto fields(auto& self) { return field_list(self.ref, self.abort); }
};
struct FinishSnapshot {  // to shard 0
  static constexpr u16 kKind = 0x0035;
  using Reply = Nothing;
  SnapshotRef ref;
  std::string error;  // empty: it is ready
  Hlc feed_position{};
  static auto fields(auto& self) { return field_list(self.ref, self.error, self.feed_position); }
};

// --- deletion and indexing ---

struct DropSnapshots {  // from shard 0 to every shard
  static constexpr u16 kKind = 0x0036;
  using Reply = Nothing;
  VolumeId volume{};
  std::vector<SnapshotId> ids;
  static auto fields(auto& self) { return field_list(self.volume, self.ids); }
};
struct PurgeSnapshots {  // one batch of the rows of dropped snapshots
  static constexpr u16 kKind = 0x0037;
  using Reply = Nothing;
  u32 max_rows = 256;
  static auto fields(auto& self) { return field_list(self.max_rows); }
};
struct SnapshotPurged {  // from every shard to shard 0
  static constexpr u16 kKind = 0x0038;
  using Reply = Nothing;
  SnapshotRef ref;
  static auto fields(auto& self) { return field_list(self.ref); }
};
struct IndexLinks {  // one batch of the entries that are older than a volume's first snapshot
  static constexpr u16 kKind = 0x0039;
  using Reply = Nothing;
  u32 max_rows = 1024;
  static auto fields(auto& self) { return field_list(self.max_rows); }
};

// --- clones ---

struct StartClone {  // from shard 0 to every shard
  static constexpr u16 kKind = 0x003a;
  using Reply = Nothing;
  VolumeId volume{};
  SnapshotRef source;
  InodeId source_root{}, root{};
  static auto fields(auto& self) { return field_list(self.volume, self.source, self.source_root, self.root); }
};
struct ImportInodes {  // to their shard: copies them into the clone, once each
  static constexpr u16 kKind = 0x003b;
  struct Reply {
    std::map<InodeId, InodeId> copies;
    static auto fields(auto& self) { return field_list(self.copies); }
  };
  VolumeId volume{};
  InodeId parent{};  // in the clone
  std::vector<InodeId> inodes;
  static auto fields(auto& self) { return field_list(self.volume, self.parent, self.inodes); }
};
struct FillStub {  // copies the next page of extents or entries; does nothing unless the stub is at `from`
  static constexpr u16 kKind = 0x003c;
  using Reply = Nothing;
  InodeId inode{};
  u64 from = 0;
  // Of a directory, with the ids of the clone:
  std::vector<EntryRow> entries;
  FragmentMap fragments;
  bool last = true;
  static auto fields(auto& self) {
    return field_list(self.inode, self.from, self.entries, self.fragments, self.last);
  }
};
struct FinishClone {  // to shard 0, when no stub is left
  static constexpr u16 kKind = 0x003d;
  using Reply = Nothing;
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};
struct EndClone {  // from shard 0 to every shard; repeated there until the map of inodes is deleted
  static constexpr u16 kKind = 0x003e;
  using Reply = Nothing;
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};

}  // namespace claudefs::meta
