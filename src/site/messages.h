// What two sites ask each other: docs/formats/sites.md. Methods are on the wire: never renumber.
#pragma once

#include "meta/snapshots.h"
#include "site/object.h"

namespace claudefs::site {

inline constexpr char kPausedThere[] = "paused at the other site";
inline constexpr u64 kWindowBytes = 4 << 20;
inline constexpr std::size_t kMaxBatch = 1024;  // objects from the queues in one reply

// Over a token's link.
struct Join {
  static constexpr u16 kMethod = 1;
  struct Reply {
    std::string site;
    bool is_replica = false;
    std::vector<std::string> addresses;
    static auto fields(auto& self) { return field_list(self.site, self.is_replica, self.addresses); }
  };
  std::string site, volume, secret;
  bool exists = false, is_empty = false, read_only = false;
  static auto fields(auto& self) {
    return field_list(self.site, self.volume, self.secret, self.exists, self.is_empty, self.read_only);
  }
};

struct Unpair {
  static constexpr u16 kMethod = 2;
  using Reply = meta::Nothing;
  static auto fields(auto&) { return field_list(); }
};

// One version of a file at the sender.
struct FileVersion {
  InodeId inode{};
  u64 data_version = 0;
  meta::SnapshotId snapshot{};
  static auto fields(auto& self) { return field_list(self.inode, self.data_version, self.snapshot); }
};

struct Offer {
  Object object;
  FileVersion file;
  std::optional<Buffer> data;
  bool unsettled = false;  // a program is probably still writing it
  static auto fields(auto& self) { return field_list(self.object, self.file, self.data, self.unsettled); }
};

struct Cursor {
  u64 births = 0;  // of both clusters: a restore of either starts the cursor over
  std::vector<u64> shards;
  bool operator==(const Cursor&) const = default;
  static auto fields(auto& self) { return field_list(self.births, self.shards); }
};

// One direction, as its receiver sees it.
struct Progress {
  u64 pending = 0;  // changes; an upper bound
  u64 lag_ms = 0;
  std::string error;
  static auto fields(auto& self) { return field_list(self.pending, self.lag_ms, self.error); }
};

// A change that has not been applied.
struct WaitingChange {
  std::string path, reason;
  u64 age_ms = 0;
  static auto fields(auto& self) { return field_list(self.path, self.reason, self.age_ms); }
};
inline constexpr std::size_t kMaxNamedChanges = 10;

// Asks for the present state of objects: those that changed after the cursor, and those named.
struct Pull {
  static constexpr u16 kMethod = 3;
  struct Reply {
    u64 birth = 0;
    std::map<ObjectId, Offer> offers;
    std::vector<ObjectId> unstable;  // changing too fast to be read
    std::vector<Place> unstable_places;
    Cursor next;
    Progress rest;
    std::vector<std::string> addresses;
    // The receiver asks for these again. An older sender omits this, and ignores `parked`.
    std::optional<std::map<ObjectId, WaitingChange>> too_large;
    bool is_partial = false;  // the sender's own first copy, from a third site, is unfinished
    static auto fields(auto& self) {
      return field_list(self.birth, self.offers, self.unstable, self.unstable_places, self.next, self.rest,
                        self.addresses, self.too_large, self.is_partial);
    }
  };
  u64 birth = 0;
  Hlc now{};
  std::optional<Cursor> cursor;
  std::vector<ObjectId> ids;
  std::vector<Place> places;
  std::vector<ObjectId> requeue;  // before the cursor, but not applied
  bool from_snapshot = false;
  Progress progress;
  // Changes before the cursor that are neither applied nor in `requeue`. An older receiver omits this.
  std::optional<u64> parked;
  std::vector<WaitingChange> waiting;           // the oldest
  std::optional<std::vector<InodeId>> reading;  // no other file that was offered earlier will be read
  bool without_data = false;                    // for the objects in `ids`
  bool may_wait = false;                        // for new changes, although `progress` has a lag
  bool takes_large = false;                     // objects over 3.5 MiB
  static auto fields(auto& self) {
    return field_list(self.birth, self.now, self.cursor, self.ids, self.places, self.requeue,
                      self.from_snapshot, self.progress, self.parked, self.waiting, self.reading,
                      self.without_data, self.may_wait, self.takes_large);
  }
};

struct Piece {
  u64 offset = 0, length = 0;
  codec::ChunkHash hash;
  static auto fields(auto& self) { return field_list(self.offset, self.length, self.hash); }
};

// The chunks of a window, under the names that they have at the receiver. conflict: the version is gone
struct ListPieces {
  static constexpr u16 kMethod = 4;
  struct Reply {
    codec::ChunkHash layout;  // if this is `known`, there are no pieces
    std::vector<Piece> pieces;
    u64 next = 0;  // from the window's end up to here is a hole
    static auto fields(auto& self) { return field_list(self.layout, self.pieces, self.next); }
  };
  FileVersion file;
  u64 offset = 0;
  codec::SecretKey key;
  codec::ChunkHash known;
  static auto fields(auto& self) { return field_list(self.file, self.offset, self.key, self.known); }
};

struct ReadPieces {
  static constexpr u16 kMethod = 5;
  struct Reply {
    std::vector<Buffer> data;
    static auto fields(auto& self) { return field_list(self.data); }
  };
  FileVersion file;
  std::vector<meta::CommitWrite::Range> ranges;  // ascending, within a window
  static auto fields(auto& self) { return field_list(self.file, self.ranges); }
};

// For `site verify`. These two read the files themselves, and nothing that replication has recorded.
struct ListFiles {
  static constexpr u16 kMethod = 6;
  struct Entry {
    FileVersion file;
    Object object;  // values only; empty if it is being changed
    u32 links = 0;
    std::optional<codec::ChunkHash> checksum;  // of a small file
    static auto fields(auto& self) { return field_list(self.file, self.object, self.links, self.checksum); }
  };
  struct Reply {
    std::map<std::string, Entry> entries;
    u64 next = 0;  // 0: the end
    static auto fields(auto& self) { return field_list(self.entries, self.next); }
  };
  InodeId directory{};  // 0: lists only the root, with an empty name
  u64 cookie = 0;
  static auto fields(auto& self) { return field_list(self.directory, self.cookie); }
};

struct Checksum {
  static constexpr u16 kMethod = 7;
  struct Reply {
    codec::ChunkHash hash;
    u64 next = 0;
    static auto fields(auto& self) { return field_list(self.hash, self.next); }
  };
  FileVersion file;
  u64 offset = 0;
  static auto fields(auto& self) { return field_list(self.file, self.offset); }
};

inline constexpr u16 kKeepAliveMethod = 8;  // empty, as its reply

struct GetBacklog {  // what the other site has still to send
  static constexpr u16 kMethod = 9;
  using Reply = Progress;
  static auto fields(auto&) { return field_list(); }
};

// Which of these files are open for writing or have later changes, at that site or beyond it.
struct AskUnfinished {
  static constexpr u16 kMethod = 10;
  struct Reply {
    std::vector<ObjectId> ids;
    static auto fields(auto& self) { return field_list(self.ids); }
  };
  struct File {
    Stamp content, names;  // the latter is the latest of its names
    std::string writer;    // the site that wrote the content
    static auto fields(auto& self) { return field_list(self.content, self.names, self.writer); }
  };
  std::map<ObjectId, File> files;
  u32 hops = 0;  // sites that have passed the question on
  static auto fields(auto& self) { return field_list(self.files, self.hops); }
};

}  // namespace claudefs::site
