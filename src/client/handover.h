// What a process passes to the one that goes on in its place, with its session:
// docs/architecture/handover.md. Nothing is buffered then, and no lease is used. Fields are only ever
// appended, since the next process may be of another release.
#pragma once

#include <vector>

#include "client/snapshot_inode.h"
#include "client/types.h"
#include "codec/secret_key.h"
#include "meta/snapshots.h"

namespace claudefs::client {

struct Handover {
  struct LockOwner {
    u64 owner = 0;
    bool flock = false;
    static auto fields(auto& self) { return field_list(self.owner, self.flock); }
  };
  struct File {
    HandleId handle;
    InodeId inode{};
    bool read = false, write = false, execute = false;
    std::vector<LockOwner> locks;  // taken through this handle
    bool locks_lost = false;
    static auto fields(auto& self) {
      return field_list(self.handle, self.inode, self.read, self.write, self.execute, self.locks,
                        self.locks_lost);
    }
  };
  struct Directory {
    HandleId handle;
    InodeId inode{};
    static auto fields(auto& self) { return field_list(self.handle, self.inode); }
  };
  struct Name {
    InodeId directory{};
    std::string name;
    static auto fields(auto& self) { return field_list(self.directory, self.name); }
  };
  SessionId session{};
  u64 last_request = 0;
  codec::DomainKey key;
  u64 last_handle = 0;
  std::vector<File> files;
  std::vector<Directory> directories;
  std::vector<Inode> removed;   // directories that are gone and still in use, with their last attributes
  std::vector<InodeId> leased;  // only releases up to 0.4.0 read it
  // The handles that have these OpenFlags, ascending. MountHandover sends them at its end: releases that
  // know less read what is here as one piece.
  std::vector<HandleId> past_cache{};
  std::vector<HandleId> keep_access_time{};         // also of directories
  std::map<InodeId, SnapshotInode> snapshot_ids{};  // sent at the end too
  std::map<InodeId, Name> names{};                  // likewise: of open files, for a replay
  std::vector<meta::SnapshotRef> write_through;     // snapshots that are being taken; MountHandover sends it
  // Likewise: who must still be allowed to read each open directory. A handle is missing if that is not
  // known.
  std::map<HandleId, std::optional<Caller>> openers{};
  static auto fields(auto& self) {
    return field_list(self.session, self.last_request, self.key, self.last_handle, self.files,
                      self.directories, self.removed, self.leased);
  }
};

}  // namespace claudefs::client
