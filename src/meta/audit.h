// What `claudefs fsck` asks of shards: it reads their tables page by page and repairs what it has proved
// wrong. A page shows its shard at one moment. Kinds are on the wire: never renumber.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "meta/operations.h"
#include "meta/shard_machine.h"

namespace claudefs::meta {

struct AuditInodesReply {
  struct Row {
    Inode inode;
    bool orphan = false;  // no name leads to it: it waits for the purge, or is in the trash
    static auto fields(auto& self) { return field_list(self.inode, self.orphan); }
  };
  std::vector<Row> rows;
  bool end = false;
  static auto fields(auto& self) { return field_list(self.rows, self.end); }
};
struct AuditInodes {  // query: in the order of their ids
  static constexpr u16 kKind = 0x0140;
  using Reply = AuditInodesReply;
  InodeId after{};
  u32 rows_max = 1024;
  static auto fields(auto& self) { return field_list(self.after, self.rows_max); }
};

struct AuditDentriesReply {
  struct Row {
    InodeId directory{};
    u64 cookie = 0;
    Dentry dentry;
    static auto fields(auto& self) { return field_list(self.directory, self.cookie, self.dentry); }
  };
  std::vector<Row> rows;
  bool end = false;
  static auto fields(auto& self) { return field_list(self.rows, self.end); }
};
struct AuditDentries {  // query: without entries that have no name and only keep a slot
  static constexpr u16 kKind = 0x0141;
  using Reply = AuditDentriesReply;
  InodeId after_directory{};
  u64 after_cookie = 0;
  u32 rows_max = 1024;
  static auto fields(auto& self) {
    return field_list(self.after_directory, self.after_cookie, self.rows_max);
  }
};

// Extents that refer to chunks. All extents of an inode are in one page, unless `split` says otherwise.
struct AuditExtentsReply {
  struct Row {
    InodeId inode{};
    codec::ChunkHash hash;
    static auto fields(auto& self) { return field_list(self.inode, self.hash); }
  };
  std::vector<Row> rows;
  bool end = false;
  InodeId split{};          // the only inode of this page, if more of its extents follow; 0: none
  u64 data_version = 0;     // of that inode; 0 if it is being purged
  std::string next;         // where the next page begins
  u64 seen = 0;             // records looked at
  VolumeId snapshots_of{};  // if not 0, only snapshots of this volume have the extents of this page
  static auto fields(auto& self) {
    return field_list(self.rows, self.end, self.split, self.data_version, self.next, self.seen,
                      self.snapshots_of);
  }
};
struct AuditExtents {  // query
  static constexpr u16 kKind = 0x0142;
  using Reply = AuditExtentsReply;
  std::string from;  // `next` of the page before; empty: the beginning
  u32 rows_max = 4096;
  static auto fields(auto& self) { return field_list(self.from, self.rows_max); }
};

// Work that waits for something. All of it should be young.
struct AuditPendingReply {
  u64 outbox = 0;
  Hlc oldest_message{};  // 0: none
  u64 prepared = 0;
  Hlc oldest_prepared{};
  u64 decisions = 0;
  Hlc oldest_decision{};
  u64 locks = 0;
  u64 purges = 0;
  u64 orphans = 0;
  static auto fields(auto& self) {
    return field_list(self.outbox, self.oldest_message, self.prepared, self.oldest_prepared, self.decisions,
                      self.oldest_decision, self.locks, self.purges, self.orphans);
  }
};
struct AuditPending {  // query
  static constexpr u16 kKind = 0x0143;
  using Reply = AuditPendingReply;
  static auto fields(auto&) { return field_list(); }
};

// Repairs an inode or a directory entry. conflict: the inode has changed since fsck looked at it.
struct RepairInode {  // command
  static constexpr u16 kKind = 0x0144;
  using Reply = Nothing;
  InodeId inode{};
  Time if_changed;
  u32 nlink = 0;
  std::optional<u64> size;  // of a directory: number of entries
  std::optional<InodeId> parent;
  static auto fields(auto& self) {
    return field_list(self.inode, self.if_changed, self.nlink, self.size, self.parent);
  }
};
// command: removes an entry that leads nowhere, or adds one for an inode without a name
struct RepairDentry {
  static constexpr u16 kKind = 0x0145;
  using Reply = Nothing;
  InodeId directory{};
  std::string name;
  InodeId leads_to{};  // removed only if it still leads there; added with this inode
  FileType type = FileType::none;
  bool add = false;
  static auto fields(auto& self) {
    return field_list(self.directory, self.name, self.leads_to, self.type, self.add);
  }
};

}  // namespace claudefs::meta
