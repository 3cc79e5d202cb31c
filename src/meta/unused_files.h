// The requests of `claudefs purge`: docs/architecture/purge.md. Kinds are on the wire: never renumber.
#pragma once

#include "meta/feed_event.h"
#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr std::size_t kMaxPurgeFiles = 256;  // in one request
inline constexpr u64 kMaxUnusedSeconds = u64{36'500} * 86'400;
// Only root can set it. It exempts a file, or all that is below a directory.
inline constexpr const char* kExemptXattr = "trusted.claudefs.exempt";

// Leaders measure ages on the cluster's clock, so that the sender's does not matter.
struct PurgeRule {
  VolumeId volume{};
  Time volume_created;  // the files of a clone are older than their place
  InodeId top{};
  u64 unused_seconds = 0;
  static auto fields(auto& self) {
    return field_list(self.volume, self.volume_created, self.top, self.unused_seconds);
  }
};

enum class PurgeVerdict : u8 {
  due,  // after `remove`: it is still watched, so the step may be repeated
  removed,
  not_due,  // also a file that is gone, or not below the top
  open,     // or a client has asked for it during the watch
  locked,
  retained,
  exempt,
  linked,   // the request lacks some of its names
  unknown,  // because of a fault or another change; a later run may know
};

struct PurgeCandidate {
  InodeId inode{};
  std::vector<EntryName> names;
  static auto fields(auto& self) { return field_list(self.inode, self.names); }
};

struct PurgeFinding {
  PurgeVerdict verdict = PurgeVerdict::unknown;
  u32 uid = 0;
  u64 bytes = 0;   // allocated
  i64 due_at = 0;  // seconds since 1970
  static auto fields(auto& self) { return field_list(self.verdict, self.uid, self.bytes, self.due_at); }
};

// To the files' shard. It trusts nothing about a candidate, and may be repeated.
// Errors: unsupported (below kPurgeLevel), not_permitted (a paired volume), invalid_argument.
struct PurgeFiles {
  static constexpr u16 kKind = 0x04a0;
  enum class Step : u8 {
    list,
    watch,   // the leader takes the write leases of the files that are due
    remove,  // those that are still due, and whose lease it has held for long enough
  };
  struct Reply {
    std::vector<PurgeFinding> findings;  // one for each file
    u32 wait_ms = 0;                     // from `watch` to `remove`
    static auto fields(auto& self) { return field_list(self.findings, self.wait_ms); }
  };
  Step step = Step::list;
  PurgeRule rule;
  std::vector<PurgeCandidate> files;
  u64 ahead_seconds = 0;  // for `list`: also what will be due by then
  static auto fields(auto& self) { return field_list(self.step, self.rule, self.files, self.ahead_seconds); }
};

// Between leaders. Clients first commit their changes of the directory. stale, not_directory
struct InspectDirectory {
  static constexpr u16 kKind = 0x04a1;
  struct Reply {
    Inode inode;
    FragmentMap fragments;
    i64 renamed_by = 0;  // seconds since 1970; it has not been renamed later
    bool is_exempt = false;
    static auto fields(auto& self) {
      return field_list(self.inode, self.fragments, self.renamed_by, self.is_exempt);
    }
  };
  InodeId directory{};
  static auto fields(auto& self) { return field_list(self.directory); }
};

// --- to shard 0 ---

// A mount whose reads need not update access times says so when it starts, and at this interval.
inline constexpr i64 kUnrecordedReadsSeconds = 3600;

struct NoteUnrecordedReads {
  static constexpr u16 kKind = 0x04a2;
  using Reply = Nothing;
  VolumeId volume{};
  std::string client;  // for people
  static auto fields(auto& self) { return field_list(self.volume, self.client); }
};

struct FindUnrecordedReads {  // query
  static constexpr u16 kKind = 0x04a3;
  struct Reply {
    i64 at = 0;  // of the last note, in seconds since 1970; 0: there is none
    std::string client;
    static auto fields(auto& self) { return field_list(self.at, self.client); }
  };
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};

}  // namespace claudefs::meta
