// The bodies of the records of a session and of what it has open, named as their RecordKind. Another release
// may read them: docs/formats/mount-state.md.
#pragma once

#include "client/snapshot_inode.h"
#include "client/types.h"
#include "meta/snapshots.h"

namespace claudefs::client {

struct SavedError {
  Errc code = Errc::ok;  // ok: there is none
  std::string text;
  static SavedError of(const std::optional<Error>& error) {
    return error ? SavedError{error->code, error->text} : SavedError();
  }
  std::optional<Error> error() const {
    return code == Errc::ok ? std::nullopt : std::optional(Error{code, text});
  }
  static auto fields(auto& self) { return field_list(self.code, self.text); }
};

struct SavedSession {
  SessionId id{};
  u32 level = 0;
  u64 request_bound = 0, handle_bound = 0;  // all numbers in use are lower
  static auto fields(auto& self) {
    return field_list(self.id, self.level, self.request_bound, self.handle_bound);
  }
};

struct SavedName {
  InodeId directory{};
  std::string name;
  static auto fields(auto& self) { return field_list(self.directory, self.name); }
};

struct SavedOpenFile {
  struct LockOwner {
    u64 owner = 0;
    bool flock = false;
    static auto fields(auto& self) { return field_list(self.owner, self.flock); }
  };
  HandleId handle;
  InodeId inode{};
  bool read = false, write = false, execute = false;
  std::vector<LockOwner> locks = {};  // taken through this handle
  bool locks_lost = false;
  static auto fields(auto& self) {
    return field_list(self.handle, self.inode, self.read, self.write, self.execute, self.locks,
                      self.locks_lost);
  }
};

struct SavedHandle {
  SavedOpenFile file;
  CallId call;  // that opened it
  bool is_directory = false, past_cache = false, keep_access_time = false, conflicted = false;
  std::optional<Caller> caller = {};  // of a directory: DirectoryHandle::opener
  SavedError unreported = {}, close_failure = {};
  std::optional<SavedName> name = {};
  bool lacks_opener = false;
  static auto fields(auto& self) {
    return field_list(self.file, self.call, self.is_directory, self.past_cache, self.keep_access_time,
                      self.conflicted, self.caller, self.unreported, self.close_failure, self.name,
                      self.lacks_opener);
  }
};

struct SavedSnapshotId {
  InodeId id{};
  SnapshotInode inode;
  static auto fields(auto& self) { return field_list(self.id, self.inode); }
};

struct SavedWindow {  // RecordKind::write_through
  meta::SnapshotRef ref;
  i64 until = 0;  // a runtime::Instant
  static auto fields(auto& self) { return field_list(self.ref, self.until); }
};

}  // namespace claudefs::client
