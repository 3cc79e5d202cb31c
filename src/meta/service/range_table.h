// Who holds which range lease in one shard.
#pragma once

#include "meta/range_lease.h"
#include "runtime/executor.h"

namespace claudefs::meta {

class RangeTable {
 public:
  bool has_any(InodeId inode) const { return files_.contains(inode); }
  const RangeSet* find(InodeId inode, SessionId session) const;  // null: it has no lease
  std::vector<SessionId> holders(InodeId inode) const;
  // The other sessions that hold a part of `range`.
  std::vector<SessionId> conflicts(InodeId inode, SessionId session, ByteRange range) const;
  std::vector<InodeId> not_extended_since(runtime::Instant time) const;

  void add(InodeId inode, SessionId session, ByteRange range, runtime::Instant now);
  void drop(InodeId inode, SessionId session);
  void drop_session(SessionId session);

 private:
  struct File {
    std::map<SessionId, RangeSet> leases;
    RangeSet all;  // so that a grant costs the same for any number of clients
    // A reclaim may list ranges that the client has meanwhile returned to the old leader.
    bool leases_overlap = false;
    runtime::Instant extended{};
  };
  std::map<InodeId, File> files_;
};

}  // namespace claudefs::meta
