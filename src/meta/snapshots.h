// Snapshots and clones of volumes, as clients and administrators use them: docs/architecture/snapshots.md.
// All of it needs level 3. Kinds are on the wire: never renumber.
#pragma once

#include "meta/levels.h"
#include "meta/volumes.h"
#include "runtime/executor.h"

namespace claudefs::meta {

// Counts up within a volume. 0: none.
using SnapshotId = Strong<struct SnapshotIdTag, u64>;

inline constexpr u64 kMaxSnapshots = 100'000;  // of one volume
inline constexpr std::size_t kMaxSnapshotBatch = 1024;
inline constexpr const char* kSnapshotsDirectory = ".snapshots";

struct SnapshotRef {
  VolumeId volume{};
  SnapshotId id{};
  auto operator<=>(const SnapshotRef&) const = default;
  static auto fields(auto& self) { return field_list(self.volume, self.id); }
};

// Stored: never renumber.
enum class SnapshotState : u8 { creating = 0, ready = 1, deleting = 2 };

struct Snapshot {
  SnapshotRef ref;
  std::string name;
  InodeId directory{};  // the only tree that it shows; 0: the whole volume
  std::string path;     // of that directory at the time
  Time created;
  SnapshotState state = SnapshotState::creating;
  bool held = false;
  bool temporary = false;    // made for a diff or a clone: hidden, and deleted after a day
  u32 interval_seconds = 0;  // of the schedule rule that made it; 0: none did
  u32 clones = 0;            // that still read from it
  u32 shards_left = 0;       // to finish its deletion
  u64 token = 0;             // random; tells a repeated request from another with the same name
  Hlc feed_position{};       // it has just the changes up to this stamp, if its volume had a feed
  static auto fields(auto& self) {
    return field_list(self.ref, self.name, self.directory, self.path, self.created, self.state, self.held,
                      self.temporary, self.interval_seconds, self.clones, self.shards_left, self.token,
                      self.feed_position);
  }
};

Result<void> check_deletable(const Snapshot& snapshot);  // not_permitted, with the reason

struct ScheduleRule {
  u32 interval_seconds = 0;
  u32 keep = 0;
  bool operator==(const ScheduleRule&) const = default;
  static auto fields(auto& self) { return field_list(self.interval_seconds, self.keep); }
};
using Schedule = std::vector<ScheduleRule>;
Result<Schedule> parse_schedule(std::string_view text);  // "15m:4,1h:24,1d:30" or "off"
Result<void> check_schedule(const Schedule& schedule);
std::string format_schedule(const Schedule& schedule);
std::string format_interval(u32 seconds);

// --- to shard 0 ---

// Queues the snapshot; FindSnapshot tells the outcome. exists, invalid_argument, not_permitted
struct CreateSnapshot {
  static constexpr u16 kKind = 0x0020;
  using Reply = Snapshot;
  VolumeId volume{};
  std::string name;
  InodeId directory{};
  std::string path;
  bool temporary = false;
  u32 interval_seconds = 0;
  u64 token = 0;
  static auto fields(auto& self) {
    return field_list(self.volume, self.name, self.directory, self.path, self.temporary,
                      self.interval_seconds, self.token);
  }
};
// Query, by name if there is one and else by id. not_found, with the reason if its creation has failed
struct FindSnapshot {
  static constexpr u16 kKind = 0x0021;
  using Reply = Snapshot;
  SnapshotRef ref;
  std::string name;
  static auto fields(auto& self) { return field_list(self.ref, self.name); }
};
struct ListSnapshots {  // query: oldest first
  static constexpr u16 kKind = 0x0022;
  struct Reply {
    std::vector<Snapshot> snapshots;
    bool end = true;
    Time changed;  // of the list; zero if the volume never had a snapshot
    Schedule schedule;
    static auto fields(auto& self) {
      return field_list(self.snapshots, self.end, self.changed, self.schedule);
    }
  };
  SnapshotRef ref;  // the list begins after it
  u32 max = kMaxSnapshotBatch;
  static auto fields(auto& self) { return field_list(self.ref, self.max); }
};
struct DeleteSnapshots {  // all or none; skips those that are gone. not_permitted (held or in use)
  static constexpr u16 kKind = 0x0023;
  using Reply = Nothing;
  VolumeId volume{};
  std::vector<SnapshotId> ids;
  static auto fields(auto& self) { return field_list(self.volume, self.ids); }
};
struct HoldSnapshot {
  static constexpr u16 kKind = 0x0024;
  using Reply = Snapshot;
  SnapshotRef ref;
  bool held = true;
  static auto fields(auto& self) { return field_list(self.ref, self.held); }
};
struct SetSchedule {
  static constexpr u16 kKind = 0x0025;
  using Reply = Nothing;
  VolumeId volume{};
  Schedule schedule;
  static auto fields(auto& self) { return field_list(self.volume, self.schedule); }
};
struct CreateClone {  // exists, invalid_argument, not_found
  static constexpr u16 kKind = 0x0026;
  using Reply = Volume;
  SnapshotRef source;
  std::string name;
  u64 token = 0;  // as in Snapshot
  static auto fields(auto& self) { return field_list(self.source, self.name, self.token); }
};
struct ListClones {  // query: those that are still being flattened
  static constexpr u16 kKind = 0x0027;
  struct Reply {
    std::vector<VolumeId> volumes;
    static auto fields(auto& self) { return field_list(self.volumes); }
  };
  static auto fields(auto&) { return field_list(); }
};

struct SummarizeSnapshots {  // query: volumes that use snapshots or are clones, also deleted ones
  static constexpr u16 kKind = 0x003f;
  struct Row {
    VolumeId volume{};
    u64 count = 0;
    Time last_taken;
    Schedule schedule;
    VolumeId key_origin{};  // volumes that agree in this, other than 0, have the same domain key
    static auto fields(auto& self) {
      return field_list(self.volume, self.count, self.last_taken, self.schedule, self.key_origin);
    }
  };
  struct Reply {
    std::vector<Row> rows;
    static auto fields(auto& self) { return field_list(self.rows); }
  };
  static auto fields(auto&) { return field_list(); }
};

// --- to any shard. stale: the snapshot was deleted ---

struct ReadSnapshot {  // the reply is that of `query`
  static constexpr u16 kKind = 0x0028;
  using Reply = Nothing;
  using Query =
      std::variant<Lookup, GetAttributes, ReadDirectory, ReadFragments, GetExtents, GetXattr, ListXattrs>;
  SnapshotRef ref;
  Caller caller;  // replaces the one in `query`
  Query query;
  static auto fields(auto& self) { return field_list(self.ref, self.caller, self.query); }
};
// Query: the inodes that may differ between two snapshots. They may repeat, and may be of other shards.
struct ListChangedInodes {
  static constexpr u16 kKind = 0x0029;
  struct Reply {
    std::vector<InodeId> inodes;
    std::string next;  // empty: the end
    static auto fields(auto& self) { return field_list(self.inodes, self.next); }
  };
  SnapshotRef older;
  SnapshotId newer{};
  std::string from;
  static auto fields(auto& self) { return field_list(self.older, self.newer, self.from); }
};
struct DescribeInodes {  // query: what this shard had of them in a snapshot
  static constexpr u16 kKind = 0x002a;
  struct Link {
    InodeId inode{};
    InodeId directory{};
    std::string name;
    static auto fields(auto& self) { return field_list(self.inode, self.directory, self.name); }
  };
  struct Found {
    Inode inode;
    u64 xattr_hash = 0;
    static auto fields(auto& self) { return field_list(self.inode, self.xattr_hash); }
  };
  struct Reply {
    u32 done = 0;  // of `inodes`; none while the shard still indexes the volume's names
    std::vector<Found> inodes;
    std::vector<Link> links;
    static auto fields(auto& self) { return field_list(self.done, self.inodes, self.links); }
  };
  SnapshotRef ref;
  std::vector<InodeId> inodes;
  static auto fields(auto& self) { return field_list(self.ref, self.inodes); }
};
struct SnapshotRange {  // the snapshots after `after`, up to and including `last`
  SnapshotId after{}, last{};
  auto operator<=>(const SnapshotRange&) const = default;
  static auto fields(auto& self) { return field_list(self.after, self.last); }
};
struct MeasureSnapshots {  // query: file content that only snapshots have, by the snapshots that have it
  static constexpr u16 kKind = 0x002b;
  struct Reply {
    std::map<SnapshotRange, u64> bytes;
    std::string next;  // empty: the end
    static auto fields(auto& self) { return field_list(self.bytes, self.next); }
  };
  VolumeId volume{};
  std::string from;
  static auto fields(auto& self) { return field_list(self.volume, self.from); }
};
struct CloneProgress {  // query
  static constexpr u16 kKind = 0x002c;
  struct Reply {
    bool started = false;
    u64 imported = 0;  // inodes
    u64 stubs = 0;     // those of them whose entries or extents are still to be copied
    bool operator==(const Reply&) const = default;
    static auto fields(auto& self) { return field_list(self.started, self.imported, self.stubs); }
  };
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};

// --- from a leader to a client ---

inline constexpr runtime::Duration kWriteThroughTimeout = std::chrono::seconds(60);

// The client commits what it has buffered and then replies. It buffers nothing until `end` or the timeout.
struct WriteThrough {
  static constexpr u16 kMethod = 0x023a;
  using Reply = Nothing;
  SnapshotRef ref;
  bool end = false;
  static auto fields(auto& self) { return field_list(self.ref, self.end); }
};
struct AttachReply {  // extends the reply to AttachSession
  std::vector<SnapshotRef> write_through;
  static auto fields(auto& self) { return field_list(self.write_through); }
};

}  // namespace claudefs::meta
