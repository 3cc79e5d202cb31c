// What shards do for a volume that is paired with another site: docs/architecture/sites.md. Only the
// volume's agent sends these. Kinds are on the wire: never renumber.
#pragma once

#include <map>

#include "meta/context.h"
#include "meta/feed_event.h"
#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

// Directories reuse inode ids, so the birth time is part of it.
struct LocalId {
  InodeId inode{};
  Time born;
  auto operator<=>(const LocalId&) const = default;
  static auto fields(auto& self) { return field_list(self.inode, self.born); }
};

// The same for a file or directory at every site. The root's is zero.
struct ObjectId {
  u64 high = 0, low = 0;
  auto operator<=>(const ObjectId&) const = default;
  static auto fields(auto& self) { return field_list(self.high, self.low); }
};

// Stored: never renumber.
enum class Aspect : u8 { content, name, mode, owner, group, mtime, xattrs };

struct LastChange {
  Hlc at{};
  std::optional<u32> uid;
  static auto fields(auto& self) { return field_list(self.at, self.uid); }
};

struct Tracking {
  u64 sequence = 0;  // its place in the shard's queue; 0: none
  std::optional<ObjectId> id;
  std::map<Aspect, LastChange> changes;
  u64 intent = 0, intent_version = 0;  // of the last InodeWrite, and the data version after it
  static auto fields(auto& self) {
    return field_list(self.sequence, self.id, self.changes, self.intent, self.intent_version);
  }
};

// The highest sequence in the queue. Nothing if the shard does not track the volume.
std::optional<u64> queue_end(const ReadContext& state, VolumeId volume);
bool is_site_agent(const ReadContext& state, SessionId session);

// --- to shard 0, which keeps the pairs as an opaque row ---

struct SetSiteCatalog {  // conflict, unless `version` follows the stored one
  static constexpr u16 kKind = 0x00c0;
  using Reply = Nothing;
  u64 version = 0;
  std::string value;
  static auto fields(auto& self) { return field_list(self.version, self.value); }
};

struct GetSiteCatalog {
  static constexpr u16 kKind = 0x00c1;
  using Reply = SetSiteCatalog;
  static auto fields(auto&) { return field_list(); }
};

SetSiteCatalog site_catalog(const ReadContext& state);

// From a shard's leader, before default retention locks files. The volume's agent asks the other sites.
struct FindUnfinishedFiles {
  static constexpr u16 kKind = 0x02a1;
  struct Reply {
    std::vector<InodeId> inodes;  // open for writing at another site, or with changes that have not arrived
    static auto fields(auto& self) { return field_list(self.inodes); }
  };
  VolumeId volume{};
  std::vector<InodeId> inodes;
  static auto fields(auto& self) { return field_list(self.volume, self.inodes); }
};

// --- commands, which are about the volume of their session ---

struct ReplicaProgress {
  bool done = false;
  static auto fields(auto& self) { return field_list(self.done); }
};

// Fences the previous agent, starts tracking, and queues some of the existing inodes.
struct StartReplica {
  static constexpr u16 kKind = 0x00c2;
  using Reply = ReplicaProgress;
  bool read_only = false;
  static auto fields(auto& self) { return field_list(self.read_only); }
};

struct DropReplica {  // fences the previous agent, ends tracking, and removes some rows
  static constexpr u16 kKind = 0x00c3;
  using Reply = ReplicaProgress;
  static auto fields(auto&) { return field_list(); }
};

struct StoreRecords {
  static constexpr u16 kKind = 0x00c4;
  using Reply = Nothing;
  struct Binding {
    LocalId local;
    std::optional<ObjectId> id;  // nothing: unchanged
    bool requeue = false;
    static auto fields(auto& self) { return field_list(self.local, self.id, self.requeue); }
  };
  std::map<ObjectId, std::string> records;  // an empty one is removed
  std::vector<Binding> bindings;
  std::vector<LocalId> forget;  // if still deleted
  static auto fields(auto& self) { return field_list(self.records, self.bindings, self.forget); }
};

struct ContentDelta {
  std::vector<CommitWrite::Range> holes;
  std::vector<Extent> extents;
  Hlc valid_until{~u64{0}};
  static auto fields(auto& self) { return field_list(self.holes, self.extents, self.valid_until); }
};

// Builds content in a generation of extents that no reader sees. conflict: the source has changed
struct StageContent {
  static constexpr u16 kKind = 0x00c5;
  struct Reply {
    u64 generation = 0;
    std::optional<u64> next;  // where the copy goes on
    static auto fields(auto& self) { return field_list(self.generation, self.next); }
  };
  InodeId inode{};
  u64 generation = 0;  // 0: begins a new one
  InodeId source{};    // in the same shard; some of its extents are copied
  u64 source_version = 0, offset = 0;
  ContentDelta delta;
  bool abandon = false;
  static auto fields(auto& self) {
    return field_list(self.inode, self.generation, self.source, self.source_version, self.offset, self.delta,
                      self.abandon);
  }
};

struct InodeWrite {
  // With id 0 this creates an inode without a name. Otherwise id, birth and data version are preconditions.
  Inode inode;
  std::optional<ObjectId> id;
  u64 intent = 0;
  Hlc observed{};  // what is overwritten must not have changed later
  std::optional<ContentDelta> content;
  u64 staged_generation = 0;
  SetAttributes attributes;
  std::map<std::string, std::optional<std::string>> xattrs;
  static auto fields(auto& self) {
    return field_list(self.inode, self.id, self.intent, self.observed, self.content, self.staged_generation,
                      self.attributes, self.xattrs);
  }
};

struct WriteInodes {  // all or none. conflict; cross_device for a split directory
  static constexpr u16 kKind = 0x00c6;
  struct Reply {
    std::vector<Inode> inodes;
    static auto fields(auto& self) { return field_list(self.inodes); }
  };
  std::vector<InodeWrite> items;
  static auto fields(auto& self) { return field_list(self.items); }
};

struct LocalName {
  InodeId holder{};   // the directory or its fragment
  LocalId directory;  // a fragment does not know the birth time, and leaves it zero
  std::string name;
  auto operator<=>(const LocalName&) const = default;
  static auto fields(auto& self) { return field_list(self.holder, self.directory, self.name); }
};

// Link, mkdir, rename, unlink or rmdir. An inode that loses a name must still have its data version.
struct NameChange {
  Inode inode;
  std::optional<LocalName> from, to;
  std::optional<Inode> replaced;
  bool to_trash = false;  // set by the leader
  static auto fields(auto& self) {
    return field_list(self.inode, self.from, self.to, self.replaced, self.to_trash);
  }
};

// To the shard of the first item's new name, or else of its old one. In order, and all or none. A directory
// goes alone, as does an item that spans shards before kSiteGuardsLevel.
struct ChangeNames {
  static constexpr u16 kKind = 0x00c7;
  using Reply = Nothing;
  std::vector<NameChange> items;
  static auto fields(auto& self) { return field_list(self.items); }
};

// Stored and on the wire: never renumber.
enum class FileUse : u8 {
  none,
  unknown,  // the leader is new, and clients may not have reported their open files yet
  locked,   // or open in an older client, which does not say whether for writing
  writing
};

// Recalls the leases on these files, so that their holders report them.
struct FindFileUses {
  static constexpr u16 kKind = 0x02a0;
  struct Reply {
    std::vector<FileUse> values;
    static auto fields(auto& self) { return field_list(self.values); }
  };
  using Key = LocalId;
  using Value = FileUse;
  VolumeId volume{};
  std::vector<LocalId> keys;
  static auto fields(auto& self) { return field_list(self.volume, self.keys); }
};

// --- queries. They read what is committed and recall no lease ---

struct QueueEntry {
  u64 sequence = 0;
  LocalId local;
  Hlc at{};
  static auto fields(auto& self) { return field_list(self.sequence, self.local, self.at); }
};

struct ReadQueue {
  static constexpr u16 kKind = 0x00c8;
  // As `after`, it only tells whether the volume is paired. Enrolled clients may ask nothing else.
  static constexpr u64 kAfterAll = ~u64{0};
  struct Reply {
    std::vector<QueueEntry> entries;
    u64 through = 0, end = 0;
    static auto fields(auto& self) { return field_list(self.entries, self.through, self.end); }
  };
  VolumeId volume{};
  u64 after = 0;
  u32 max = 0;
  static auto fields(auto& self) { return field_list(self.volume, self.after, self.max); }
};

struct InodeState {
  LocalId local;
  bool unstable = false;  // a transaction holds it, and nothing else is valid; or see below
  Inode inode;            // nlink 0: deleted
  Tracking tracking;
  std::map<std::string, std::string> xattrs;
  std::vector<LocalName> names;  // in this shard
  std::optional<Buffer> data;    // of a file that is one inline extent
  Hlc at{};
  // Such a state is complete, except that it has only the ACLs of its extended attributes.
  bool has_too_many_xattrs() const { return unstable && inode.nlink != 0; }
  static auto fields(auto& self) {
    return field_list(self.local, self.unstable, self.inode, self.tracking, self.xattrs, self.names,
                      self.data, self.at);
  }
};

// Answers as many of the first keys as fit into a reply.
template <u16 Kind, class K, class V>
struct ReplicaQuery {
  static constexpr u16 kKind = Kind;
  using Key = K;
  using Value = V;
  struct Reply {
    std::vector<V> values;
    static auto fields(auto& self) { return field_list(self.values); }
  };
  VolumeId volume{};
  std::vector<K> keys;
  bool with_data = false;
  static auto fields(auto& self) { return field_list(self.volume, self.keys, self.with_data); }
};
using ReadRecords = ReplicaQuery<0x00c9, ObjectId, std::string>;
using ReadInodeStates = ReplicaQuery<0x00ca, LocalId, InodeState>;  // birth time zero: whichever has the id
using ReadLinks = ReplicaQuery<0x00cb, InodeId, std::vector<LocalName>>;
using ReadEntries = ReplicaQuery<0x00cc, LocalName, std::optional<InodeId>>;  // nothing: it is being changed

}  // namespace claudefs::meta
