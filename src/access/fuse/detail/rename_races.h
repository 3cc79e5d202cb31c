// Linux looks up the source of a rename, then its target. If both are one inode, vfs_rename() returns success
// without a request. So if another mount does the same rename between the two lookups, both would succeed.
// This detects such a second lookup. ESTALE then makes Linux restart the call: docs/architecture/kernel.md.
#pragma once

#include "access/fuse/detail/dentry_table.h"
#include "client/types.h"

namespace claudefs::access::fuse::detail {

class RenameRaces {
 public:
  struct Lookup {
    u32 thread = 0;
    Place place;
    runtime::Instant received_at;
  };
  RenameRaces(runtime::Env& env, DentryTable& dentries) : env_(env), dentries_(dentries) {}

  // Returns the other name of `found` that the thread may hold as the source of a rename.
  std::optional<Place> source_of(const Lookup& lookup, const client::Inode& found) const;
  // Call one of these for each request: it gets ESTALE, it has found an inode, or anything else.
  void restart(const Lookup& lookup, const Place& source);
  void found(const Lookup& lookup, InodeId inode);
  void reset(u32 thread) { last_lookups_.erase(thread); }

 private:
  struct Source {
    Place place;
    InodeId inode{};
    runtime::Instant replied_at;
  };
  std::optional<Source> looked_up_source(const Lookup& lookup, InodeId inode) const;
  std::optional<Source> cached_source(const Lookup& lookup, InodeId inode) const;

  runtime::Env& env_;
  DentryTable& dentries_;
  std::map<u32, Source> last_lookups_;  // by thread, if that was its last request
  std::map<u32, runtime::Instant> restarted_at_;
};

}  // namespace claudefs::access::fuse::detail
