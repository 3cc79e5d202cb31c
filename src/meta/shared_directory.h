// The shared leases and delegated names of release 0.4.0, which leaders now refuse or recall:
// docs/architecture/shared-directories.md#older-releases. Kinds are on the wire: never renumber.
#pragma once

#include "meta/bulk_recall.h"
#include "meta/get_files.h"
#include "meta/lease_operations.h"
#include "meta/levels.h"

namespace claudefs::meta {

// Asks for a shared lease. With a name it is also a Lookup, and asks for that name.
struct ShareDirectory {
  static constexpr u16 kKind = 0x0156;
  struct Reply {
    Term term{};       // 0: refused, and only `retry_ms` is valid
    u32 retry_ms = 0;  // until then it will be refused again
    Inode directory;
    AccessLists lists;
    Dentry entry;                // without an inode: there is no such name
    std::optional<Inode> inode;  // of the entry, unless it is a directory or in another shard
    u64 delegation = 0;          // the sequence number of the name's delegation; 0: none
    bool is_writable = false;    // the write lease on `inode` comes with this reply
    static auto fields(auto& self) {
      return field_list(self.term, self.retry_ms, self.directory, self.lists, self.entry, self.inode,
                        self.delegation, self.is_writable);
    }
  };
  struct Release {
    u64 cookie = 0;
    u64 delegation = 0;  // a later one stays
    static auto fields(auto& self) { return field_list(self.cookie, self.delegation); }
  };
  InodeId directory{};  // or fragment
  std::string name;
  Caller caller;
  bool if_absent = false;   // delegate the name for a create
  bool if_present = false;  // for an unlink, with the file's write lease
  Term term{};              // of the released delegations
  std::vector<Release> released;
  bool without_contention = false;  // for tests: also if no other client changes the directory
  static auto fields(auto& self) {
    return field_list(self.directory, self.name, self.caller, self.if_absent, self.if_present, self.term,
                      self.released, self.without_contention);
  }
};

// Sets a directory's mtime and ctime, unless its ctime is that late already. A client sends it before it
// returns a shared lease, with a time beyond all that it has shown. It may be repeated.
struct CommitShownTime {
  static constexpr u16 kKind = 0x0157;
  using Reply = Nothing;
  InodeId directory{};  // or fragment
  Time at;
  static auto fields(auto& self) { return field_list(self.directory, self.at); }
};

struct SharedLease {
  InodeId directory{};
  std::vector<u64> names;  // the cookies of the delegated ones
  static auto fields(auto& self) { return field_list(self.directory, self.names); }
};
struct ReclaimSharedLeases : ReclaimLeases {
  std::vector<SharedLease> shared;
  static auto fields(auto& self) { return join_fields(ReclaimLeases::fields(self), field_list(self.shared)); }
};

}  // namespace claudefs::meta
